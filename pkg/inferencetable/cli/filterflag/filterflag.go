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
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// Flags select exchanges. All commands share them.
type Flags struct {
	Where        []string
	since, until string
	// Without are the values of --without, for a command that defines it.
	Without []string
	// KeyFiles are the values of --pseudonym-key-file. Parsing reads them into Keys.
	KeyFiles []string
	Keys     []*pseudonym.Key
	FlagSet  *pflag.FlagSet
	// Zone is the time zone of dates and times. Nil means the local one.
	Zone *time.Location
	// ShowsTimes makes parsing print the time zone to stderr, even if the filter sets no time range.
	ShowsTimes bool
	command    *cobra.Command
}

// AddTo defines --where, --since and --until.
func (f *Flags) AddTo(command *cobra.Command) {
	flags := command.Flags()
	f.FlagSet, f.command = flags, command
	flags.StringArrayVar(&f.Where, "where", nil,
		"`condition` on a column or an attribute, such as team=risk or 'duration_ms>2000'. Conditions can also be "+
			"arguments. Can be repeated")
	flags.StringVar(&f.since, "since", "",
		"start `time`, inclusive, in the local time zone: 24h, 7d, today, 14:00, 'yesterday 14:00', 2026-12-21, "+
			"'2026-12-21 14:00' or an RFC 3339 timestamp. By default there is no lower bound")
	flags.StringVar(&f.until, "until", "",
		"end `time`, exclusive, in the same formats as --since. By default there is no upper bound")

	// Explain the filter syntax when a user guesses a flag such as --user.
	command.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		unknown, isUnknown := errors.AsType[*pflag.NotExistError](err)
		if !isUnknown {
			return err
		}
		if unknown.GetSpecifiedShortnames() != "" && command.Name() != "erase" {
			err = fmt.Errorf("%w. To leave out a word, write 'input!:WORD' or 'output!:WORD'", err)
		}
		if flags.Lookup("without") != nil {
			err = fmt.Errorf("%w. To count a request at only one hop, use --without", err)
		}
		if flags.Lookup("since").Hidden {
			return fmt.Errorf("%w. To filter, use search text and --where NAME=VALUE", err)
		}
		return fmt.Errorf("%w. To filter, use search text, --since, --until and --where NAME=VALUE", err)
	})
}

// AddKeyFlag defines --pseudonym-key-file. Call it after AddTo.
func (f *Flags) AddKeyFlag() {
	f.FlagSet.StringArrayVar(&f.KeyFiles, "pseudonym-key-file", nil,
		"`file` with a key of the sidecars' pseudonyms. A condition on a user, a session or an attribute then also "+
			"matches the value's pseudonym. The key is not sent to the server. Repeat it for each key")
}

// addPseudonyms makes the filter match the pseudonyms of its values too.
func (f *Flags) addPseudonyms(filter table.Filter) (table.Filter, error) {
	takesKey := func(c table.Comparison) bool { return table.PseudonymFields(c.Field) != nil }
	erasesAddress := f.command.Name() == "erase" && pseudonym.IsAddress(filter.Text)
	if len(f.KeyFiles) > 0 && !erasesAddress && !slices.ContainsFunc(filter.AllConditions(), takesKey) {
		return table.Filter{}, errors.New("--pseudonym-key-file needs a condition such as user_id=VALUE: " +
			"a text does not match its pseudonym")
	}
	for _, path := range f.KeyFiles {
		key, err := pseudonym.ReadKey(path)
		if err != nil {
			return table.Filter{}, fmt.Errorf("invalid --pseudonym-key-file: %w", err)
		}
		filter.AddPseudonyms(key)
		f.Keys = append(f.Keys, key)
	}
	return filter, nil
}

// ParseSearch returns the filter of the flags and of the command's arguments, which mean what they do in the search box.
func (f *Flags) ParseSearch(args []string) (table.Filter, error) {
	terms := slices.Clone(args)
	for i, arg := range args {
		// The shell strips quotes, so treat an argument with spaces as a quoted phrase. If it contains a condition, as in
		// 'status=500 refund', treat it as a list of search terms instead.
		conditions, _ := table.SplitSearch(arg)
		hasLostQuotes := len(strings.Fields(arg)) > 1 && !strings.ContainsAny(arg, `"“„`)
		whole, _ := table.ParseComparison(arg)
		switch {
		case hasLostQuotes && len(conditions) == 0:
			terms[i] = `"` + arg + `"`
		case hasLostQuotes && len(conditions) == 1 && (whole.Operator.SearchesText() || isPeriod(whole)):
			// Restore the quotes around the condition's value, as in output:"not sure" and time>"2026-12-21 14:00".
			terms[i] = table.JoinSearch([]table.Comparison{whole}, "")
		}
	}
	return f.parse(table.ParseFilter, terms)
}

// isPeriod reports whether a comparison is a valid condition on the time.
func isPeriod(c table.Comparison) bool {
	name, value := c.Parameter()
	_, err := table.ParseFilter(url.Values{name: {value}}, time.Now())
	return c.Field == table.TimeColumn.Name && err == nil
}

// ParseErasure returns the filter for an erasure. Unlike ParseSearch, it rejects blank and ambiguous arguments.
func (f *Flags) ParseErasure(args []string) (table.Filter, error) {
	for _, arg := range args {
		// Reject a blank argument, so that an empty variable in a script cannot widen an erasure.
		if strings.TrimSpace(arg) == "" {
			return table.Filter{}, fmt.Errorf("invalid argument %q: must not be blank", arg)
		}
		// Reject an argument that mixes a condition with search words. The shell strips the quotes of user_id="Jane Doe",
		// which would then mean the condition user_id=Jane and the word Doe.
		if conditions, words := table.SplitSearch(arg); len(conditions) > 0 && words != "" {
			return table.Filter{}, fmt.Errorf("refusing to erase by %q, which can be read in several ways: "+
				"give each condition with --where, and put a text that contains one in double quotes, as in '\"a=b c\"'", arg)
		}
	}
	return f.parse(erasure.ParseFilter, args)
}

func (f *Flags) parse(parse func(url.Values, time.Time) (table.Filter, error), args []string) (table.Filter, error) {
	parameters, err := ParseWhere(f.Where)
	if err != nil {
		return table.Filter{}, err
	}
	if len(args) > 0 {
		parameters.Add(table.SearchParameter, strings.Join(args, " "))
	}
	for name, value := range map[string]string{table.SinceParameter: f.since, table.UntilParameter: f.until} {
		if f.FlagSet.Changed(name) {
			parameters.Add(name, value)
		}
	}

	zone := cmp.Or(f.Zone, time.Local)
	filter, err := parse(parameters, time.Now().In(zone))
	if err != nil {
		return table.Filter{}, err
	}
	for _, text := range f.Without {
		exclusion, err := table.ParseConjunction(text)
		if err != nil {
			return table.Filter{}, fmt.Errorf("invalid --without: %w", err)
		}
		filter = filter.Excluding(exclusion)
	}
	if hasPeriod := !filter.Since.IsZero() || !filter.Until.IsZero(); hasPeriod || f.ShowsTimes {
		fmt.Fprintln(f.command.ErrOrStderr(), ZoneNote(zone))
	}
	return f.addPseudonyms(filter)
}

// ParseWhere returns the values of --where as the URL parameters of a filter.
func ParseWhere(conditions []string) (url.Values, error) {
	parameters := make(url.Values)
	for _, condition := range conditions {
		comparison, err := table.ParseComparison(condition)
		if err != nil {
			return nil, fmt.Errorf("invalid --where %s: must be NAME=VALUE, or a comparison in quotes, "+
				"such as 'duration_ms>2000', 'status!=200' or 'input:refund'", condition)
		}
		parameters.Add(comparison.Parameter())
	}
	return parameters, nil
}

// ZoneNote returns a sentence for a command's output, such as "Times are in Europe/Berlin."
func ZoneNote(zone *time.Location) string {
	return "Times are in " + cmp.Or(ZoneName(zone), time.Now().In(zone).Format("MST (-07:00)")) + "."
}

// ZoneName returns the IANA name of a time zone, or "" if the name is unknown, as it can be for the local zone.
func ZoneName(zone *time.Location) string {
	name := zone.String()
	if name == "Local" { // TZ is not set.
		name, _ = os.Readlink("/etc/localtime")
	}
	if _, base, isPath := strings.Cut(name, "zoneinfo/"); isPath {
		name = base
	}
	if _, err := time.LoadLocation(name); err == nil && name != "" {
		return name
	}
	if abbreviation, _ := time.Now().In(zone).Zone(); abbreviation == "UTC" {
		return abbreviation
	}
	return ""
}

// IncludeResentUsage is the help text of --include-resent.
const IncludeResentUsage = "also select the turns of a conversation that have the words only in their resent history"
