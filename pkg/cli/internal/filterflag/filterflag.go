/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package filterflag defines the flags and arguments that select exchanges.
package filterflag

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Flags select exchanges. All commands share them.
type Flags struct {
	Where        []string
	since, until string
	FlagSet      *pflag.FlagSet
	// Zone is the time zone of dates and times. Nil means the local one.
	Zone *time.Location
}

// AddTo defines --where, --since and --until.
func (f *Flags) AddTo(command *cobra.Command) {
	flags := command.Flags()
	f.FlagSet = flags
	flags.StringArrayVar(&f.Where, "where", nil,
		"filter as `NAME=VALUE`, where NAME is a column such as service, status, failed or user_id, "+
			"or a metadata attribute such as team. Also with !=, <, <=, > or >=, in quotes: 'duration_ms>2000'. "+
			"Only != matches an exchange without a value. Can be repeated, and all filters must match")
	flags.StringVar(&f.since, "since", "",
		"start `time`, inclusive: a duration before now (24h, 7d), today or yesterday (their local midnight), "+
			"a local date or time (2026-12-21, 2026-12-21T14:00, 2026-12-21T14:00:30), "+
			"or an RFC 3339 timestamp. By default there is no lower bound")
	flags.StringVar(&f.until, "until", "",
		"end `time`, exclusive, in the same formats as --since. By default there is no upper bound")

	// People guess flags such as --user.
	command.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		if _, isUnknown := errors.AsType[*pflag.NotExistError](err); !isUnknown {
			return err
		}
		if flags.Lookup("since").Hidden {
			return fmt.Errorf("%w. To filter, use search text and --where NAME=VALUE", err)
		}
		return fmt.Errorf("%w. To filter, use search text, --since, --until and --where NAME=VALUE", err)
	})
}

// ParseSearch returns the filter of the flags and the command's arguments, which are words and phrases.
func (f *Flags) ParseSearch(args []string) (table.Filter, error) {
	terms := slices.Clone(args)
	for i, arg := range args {
		// The shell has removed the quotes of a phrase.
		if len(strings.Fields(arg)) > 1 && !strings.ContainsAny(arg, `"“„`) {
			terms[i] = `"` + arg + `"`
		}
	}
	return f.parse(table.SearchParameter, terms)
}

// ParsePhrase is parseSearch for arguments that are one phrase together.
func (f *Flags) ParsePhrase(args []string) (table.Filter, error) {
	return f.parse(table.TextParameter, args)
}

func (f *Flags) parse(textParameter string, args []string) (table.Filter, error) {
	parameters := make(url.Values)
	for _, condition := range f.Where {
		comparison, err := table.ParseComparison(condition)
		if err != nil {
			return table.Filter{}, fmt.Errorf("invalid --where %s: must be NAME=VALUE, or a comparison in quotes, "+
				"such as 'duration_ms>2000' or 'status!=200'", condition)
		}
		if err := comparison.AddTo(parameters); err != nil {
			return table.Filter{}, fmt.Errorf("--where: %w", err)
		}
	}

	// An empty variable in a script must not widen an erasure.
	text := strings.Join(args, " ")
	if len(args) > 0 && strings.TrimSpace(text) == "" {
		return table.Filter{}, fmt.Errorf("invalid search text %q: must not be blank", text)
	}
	for name, value := range map[string]string{"since": f.since, "until": f.until} {
		if f.FlagSet.Changed(name) && strings.TrimSpace(value) == "" {
			return table.Filter{}, fmt.Errorf("invalid --%s %q: must not be blank", name, value)
		}
	}

	others := map[string]string{textParameter: text, table.SinceParameter: f.since, table.UntilParameter: f.until}
	for name, value := range others {
		if value == "" {
			continue
		}
		if parameters.Has(name) {
			return table.Filter{}, fmt.Errorf(
				"invalid --where %s=%s: conflicts with the search text, --since or --until", name, parameters.Get(name))
		}
		parameters.Set(name, value)
	}
	return table.ParseFilter(parameters, time.Now().In(cmp.Or(f.Zone, time.Local)))
}

// IncludeResentUsage is the help text of --include-resent.
const IncludeResentUsage = "also select the turns of a conversation that have the words only in their resent history"
