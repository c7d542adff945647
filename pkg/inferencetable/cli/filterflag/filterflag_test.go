/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package filterflag_test

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/filterflag"
)

func TestPhraseSurvivesTheShell(t *testing.T) {
	for arg, want := range map[string]string{
		`output:not sure`:        `output:"not sure"`,
		`output:"not sure" plum`: `output:"not sure", and the word "plum"`,
		`input:a output:b`:       `input:a, and output:b`,
		`DO NOT REPLY`:           `the phrase "DO NOT REPLY"`,
	} {
		var flags filterflag.Flags
		flags.AddTo(new(cobra.Command))
		filter, err := flags.ParseSearch([]string{arg})
		if got := filter.ExplainEmpty(); err != nil || !strings.HasPrefix(got, " Searched for "+want+".") {
			t.Errorf("%s: got %q and %v, want %s", arg, got, err, want)
		}
	}
}

func TestPeriodSurvivesTheShell(t *testing.T) {
	for arg, want := range map[string]struct{ until, words string }{
		"time=2026-12-28 to 2026-12-29": {until: "2026-12-30 00:00:00"},
		"time<2026-12-28 14:00":         {until: "2026-12-28 14:00:00"},
		"time=2026-12-28 refund":        {until: "2026-12-29 00:00:00", words: "refund"},
	} {
		flags := filterflag.Flags{Zone: time.UTC}
		flags.AddTo(new(cobra.Command))
		filter, err := flags.ParseSearch([]string{arg})
		if err != nil || filter.Until.Format(time.DateTime) != want.until || filter.Search != want.words {
			t.Errorf("%s: got the end %s, the words %q and %v, want %+v", arg, filter.Until, filter.Search, err, want)
		}
	}
}
