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

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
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
	flags.StringArrayVar(&c.where, "where", nil,
		"filter as `NAME=VALUE`, where NAME is a column such as service, status, failed or user_id, "+
			"or a metadata attribute such as team. Can be repeated, and all filters must match")
	flags.StringVar(&c.since, "since", "",
		"start `time`, inclusive: a duration before now (24h, 7d), a local date or time (2026-12-21, 2026-12-21T14:00), "+
			"or an RFC 3339 timestamp. By default there is no lower bound")
	flags.StringVar(&c.until, "until", "",
		"end `time`, exclusive, in the same formats as --since. By default there is no upper bound")
	flags.StringVar(&c.from, "from", "http://localhost:9080",
		"`location` of the inference table: the URL of its web UI or, for find and replay, a directory or bucket with "+
			"its files. For a web UI of another user or machine, use the URL with the token that it printed at startup")
}

// query returns the conditions as an address has them. Words are a text in the exchange.
func (c *choice) query(words []string) (url.Values, error) {
	query := make(url.Values)
	for _, condition := range c.where {
		name, value, _ := strings.Cut(condition, "=")
		if name == "" || strings.TrimSpace(value) == "" || query.Has(name) {
			return nil, fmt.Errorf("invalid --where %s: must be NAME=VALUE, and each name may appear only once", condition)
		}
		query.Set(name, value)
	}
	for name, value := range map[string]string{"text": strings.Join(words, " "), "since": c.since, "until": c.until} {
		if value != "" && query.Has(name) {
			return nil, fmt.Errorf("invalid --where %s=%s: conflicts with the search text, --since or --until", name, query.Get(name))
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
