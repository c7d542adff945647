/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// FilterCommand returns a command with the flags that select the exchanges of the request's filter. It omits the access
// token, which the command finds by itself on the server's machine.
func FilterCommand(r *Request, name string) string {
	words := append([]string{"sidenote", name}, FromFlag(r)...)
	written := map[string]string{
		table.SinceParameter: cmp.Or(r.Filter.Period.since, defaultSince),
		table.UntilParameter: r.Filter.Period.until,
	}
	parameters := r.Filter.Values()
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		for _, value := range parameters[name] {
			if isRangeParameter(name) {
				words = append(words, "--"+name, strutil.ShellWord(written[name]))
			} else {
				words = append(words, WhereFlag(name, value)...)
			}
		}
	}
	return strings.Join(words, " ")
}

// FromFlag returns the arguments that point a command at this server, or nil for the default address.
func FromFlag(r *Request) []string {
	if r.Host == fmt.Sprint("localhost:", access.DefaultPort) || r.Host == fmt.Sprint("127.0.0.1:", access.DefaultPort) {
		return nil
	}
	scheme := "http://"
	if r.Header.Get("X-Forwarded-Proto") == "https" {
		scheme = "https://"
	}
	return []string{"--from", strutil.ShellWord(scheme + r.Host)}
}

// WhereFlag converts a filter's URL parameter to the arguments --where CONDITION.
func WhereFlag(name, value string) []string {
	if table.IsComparisonParameter(name) {
		return []string{"--where", strutil.ShellWord(table.ParameterComparison(name, value).String())}
	}
	return []string{"--where", strutil.ShellWord(name + "=" + value)}
}
