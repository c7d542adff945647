/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package union

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// scriptedServer returns one result for each word: TIME/SERVICE, "unreadable" or "broken".
type scriptedServer struct {
	table.Querier
	script string
}

func (s scriptedServer) Select(context.Context, table.Query) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		for word := range strings.FieldsSeq(s.script) {
			x := new(table.Exchange)
			var err error
			switch word {
			case "unreadable":
				x, err = nil, &table.UnreadableError{File: "file"}
			case "broken":
				x, err = nil, errors.New(word)
			default:
				_, err = fmt.Sscanf(word, "%d/%s", &x.Time, &x.Service)
			}
			if !yield(x, err) {
				return
			}
		}
	}
}

func newScriptedUnion(scripts string) table.Querier {
	var servers []table.Querier
	for script := range strings.SplitSeq(scripts, "|") {
		servers = append(servers, scriptedServer{script: script})
	}
	return New(servers...)
}

func TestUnionSelectWithEqualKeysAndErrors(t *testing.T) {
	for _, test := range []struct{ servers, want string }{
		{"1/a 1/b 1/a | 1/b 1/c 1/a 1/b", "1/a 1/b 1/a 1/c 1/b"},
		{"2/a unreadable 1/a | 2/a unreadable", "2/a unreadable 1/a"},
		{"3/a 1/a | 2/a broken", "3/a 2/a broken"},
		{"1/a | broken", "broken"},
	} {
		var words []string
		for x, err := range newScriptedUnion(test.servers).Select(t.Context(), table.Query{}) {
			_, isUnreadable := table.AsUnreadable(err)
			switch {
			case isUnreadable:
				words = append(words, "unreadable")
			case err != nil:
				words = append(words, err.Error())
			default:
				words = append(words, fmt.Sprintf("%d/%s", x.Time, x.Service))
			}
		}
		if got := strings.Join(words, " "); got != test.want {
			t.Errorf("%s: got %s, want %s", test.servers, got, test.want)
		}
	}
}

func TestUnionCountsSharedRowsOnce(t *testing.T) {
	all := newScriptedUnion("4/b 2/b unreadable 1/a | 3/b 2/b unreadable 1/a")
	count, err := table.Count(t.Context(), all, table.Filter{})
	if err != nil || count.Exchanges != 4 || len(count.Unreadable) != 1 {
		t.Errorf("Count: got %+v and the error %v, want 4 exchanges and 1 unreadable file", count, err)
	}
	if _, err := table.Count(t.Context(), newScriptedUnion("1/a | broken"), table.Filter{}); err == nil {
		t.Error("Count succeeded although a server failed")
	}
}
