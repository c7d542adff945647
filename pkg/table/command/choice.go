/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package command

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/page"
)

// choice is which exchanges of which table a command is about. It is the same for all commands, so what find shows is what
// erase deletes and what replay sends.
type choice struct {
	from, since, until string
	// asked is the table that was opened, as people know it.
	asked      string
	where      []string
	openBucket OpenBucket
}

func (c *choice) addFlags(flags *pflag.FlagSet) {
	flags.StringArrayVar(&c.where, "where", nil, "condition, as `NAME=VALUE`: a column such as service, status, failed or user_id, or an attribute of the model's owner such as team. May be given several times: then all must hold")
	flags.StringVar(&c.since, "since", "", "`time`, or how long ago: 24h, 7d, 2026-12-21, 2026-12-21T14:00")
	flags.StringVar(&c.until, "until", "", "`time` of the end, in the same forms")
	flags.StringVar(&c.from, "from", "http://localhost:9080", "the `table`: the address of its page, or a folder or a bucket with its files. The page of another user or machine needs its token, as it is printed")
}

// query returns the conditions as an address has them. Words are a text in the exchange.
func (c *choice) query(words []string) (url.Values, error) {
	query := make(url.Values)
	for _, condition := range c.where {
		name, value, _ := strings.Cut(condition, "=")
		if name == "" || strings.TrimSpace(value) == "" || query.Has(name) {
			return nil, fmt.Errorf("--where %s: write NAME=VALUE, and each name once", condition)
		}
		query.Set(name, value)
	}
	for name, value := range map[string]string{"text": strings.Join(words, " "), "since": c.since, "until": c.until} {
		if value != "" && query.Has(name) {
			return nil, fmt.Errorf("--where %s=%s: it is also given without --where", name, query.Get(name))
		}
		if value != "" {
			query.Set(name, value)
		}
	}
	f, err := table.ParseFilter(query, time.Now())
	return f.Values(), err
}

// count returns how many exchanges are chosen.
func (c *choice) count(ctx context.Context, query url.Values) (int, error) {
	var found page.Count
	err := callJSON(ctx, http.MethodGet, c.from, "/count", query, &found)
	return found.Exchanges, err
}
