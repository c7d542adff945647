/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev_test

import (
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

func TestDemo(t *testing.T) {
	now := time.Now()
	output, _ := startDev(t, dev.Options{Demo: true})
	waitForMatch(t, output, "all traffic is made up")
	tableURL := waitForMatch(t, output, `drift --from (http://\S+)`)
	check := func(name, got, pattern string) {
		t.Helper()
		if !regexp.MustCompile(pattern).MatchString(got) {
			t.Errorf("%s does not match %s:\n%s", name, pattern, got)
		}
	}

	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar}
	check("the list", getBody(t, browser, waitForMatch(t, output, uiURLPattern)), `(?s)is made up.*refunded €4990`)
	check("the chat with pauses", getBody(t, browser, tableURL+"/?user_id=7&service=assistant&since=15m"),
		`>6 matching requests(?s:.*)no faster way.*\n.*\n.*\n.*"row-number">(\d+ ms|\d\.\d s)<`)
	// The first view has the verdict, without a wait for the monitor.
	check("Models", getBody(t, browser, tableURL+"/models"), `(?s)>fraud</a>.{0,200}>team=.{0,100}Drifted`)

	// This is what drift sees of a demo that starts just after midnight.
	localMidnight := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, time.Local)
	midnight := slices.MaxFunc([]time.Time{localMidnight, now.UTC().Truncate(24 * time.Hour)}, time.Time.Compare)
	firstSecond := "--since " + midnight.Format(time.RFC3339) +
		" --until " + midnight.Add(time.Second).Format(time.RFC3339)
	for command, pattern := range map[string]string{
		"usage --by demo":               `DEMO .*\n(true .*\n)+\n`,
		"usage --since 24h --by team":   `(\w+ .* \d\.\d\d .*\n){3}support .* [23]\.\d\d `,
		"usage --since 7d --by team":    `(?m)^TOTAL `,
		"usage --since 4h --by service": `copywriter +[23]\d +1\d `,
		"usage --by team":               `(?s)several hops.* --without \S*service=gateway`,
		"find kettle of the week":       `(?s)copywriter.*gateway.*2 of 2 `,
		"find --where user_id=42":       `kettle from order 1042`,
		"usage --by demo --step day":    `(?m)(^\d{4}-.*\n){7}`,
		"usage --since 24h --compare":   `"finder-00002" .* is worse`,
		"find 4990":                     `(?s)helpful=0.*tool result +\{"price":«4990».*2 of 2 requests`,
		"find cancelled=during_output":  `(?s)pink vase: made to\n.*1 of 1 `,
		"drift":                         `! distance .* stuck at 0`,
		"drift " + firstSecond:          `! distance .* stuck at 0`,
	} {
		args := clitest.Split(command + " --from " + tableURL)
		check(command, runTableCommand(args[0], args[1:]...), pattern)
	}

	check("Usage", getBody(t, browser, tableURL+"/usage"), `(?s)is made up.*support.*\d\.\d\d.EUR`)

	// The terminal prints only what a sidecar has sent.
	waitForMatch(t, output, `(?s)200`+exchangePattern+`.*demo=true`)
	// The live requests begin after the replay.
	check("Replays", getBody(t, browser, tableURL+"/replays"), `shop-a → shop-b: [1-9] of 20 changed`)
}

func TestSavedDemo(t *testing.T) {
	start := time.Now()
	dir := filepath.Join(t.TempDir(), "my-table")
	output, stop := startDev(t, dev.Options{Demo: true, SaveDir: dir})
	waitForMatch(t, output, "keeps its files in")
	// Requests have a file for each day. The scores of a month that has ended share one.
	for name, minFiles := range map[string]int{"requests": 7, "scores": 1} {
		if files, _ := filepath.Glob(filepath.Join(dir, name, "month=*", "*.parquet")); len(files) < minFiles {
			t.Errorf("got the files %q while the demo runs, want at least %d of %s", files, minFiles, name)
		}
	}
	// The many queries of this test cost less on files than on a week of unflushed rows.
	t.Run("numbers agree with their lists", func(t *testing.T) {
		checkLinks(t, waitForMatch(t, output, uiURLPattern), start)
	})
	stop()

	// A start that is not refused must not run forever.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	realDir := t.TempDir()
	_, stop = startDev(t, dev.Options{SaveDir: realDir})
	stop()
	for name, options := range map[string]dev.Options{
		"a second demo":                    {Demo: true, SaveDir: dir},
		"real traffic in the demo's table": {SaveDir: dir},
		"the demo in a real table":         {Demo: true, SaveDir: realDir},
	} {
		options.Stdout, options.Stderr = io.Discard, io.Discard
		if err := dev.Run(ctx, options); err == nil || !strings.Contains(err.Error(), "cannot use --save") {
			t.Errorf("%s: got error %v, want a refusal", name, err)
		}
	}
	if got := runTableCommand("find", "--from", dir, "4990"); !strings.Contains(got, "2 of 2 requests") {
		t.Errorf("got %q from the saved table, want the wrong refund once", got)
	}
}

func TestDemoStaysAwayFromRealData(t *testing.T) {
	// A demo that starts after all must not run forever.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for flag, value := range map[string]string{
		"--target":   "http://127.0.0.1:1",
		"--otlp":     "http://127.0.0.1:1",
		"--filename": quickstartDir,
	} {
		cmd := dev.NewCommand()
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		cmd.SetArgs([]string{"--demo", flag, value})
		if err := cmd.ExecuteContext(ctx); err == nil || !strings.Contains(err.Error(), flag+" with --demo") {
			t.Errorf("%s: got error %v, want a refusal", flag, err)
		}
	}
}
