/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

// addTraffic adds the same responses in each of some seconds.
func addTraffic(tt *clitest.Table, first time.Time, seconds int, lines ...string) {
	for i := range seconds {
		addResponses(tt, first.Add(time.Duration(i)*time.Second), lines...)
	}
}

func TestCompare(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../../../docs/table/canary.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```\\w*\n(?:sidenote )?(.*?)```").FindAllStringSubmatch(string(guide), -1)
	if len(blocks) != 4 {
		t.Fatalf("got the blocks %q, want 4", blocks)
	}
	// TestCanaryGate in test/e2e runs the last block.
	gate, output, versionGate := blocks[0][1], blocks[1][1], blocks[2][1]

	tt := clitest.NewTable(t)
	const shop = chat + "namespace=default inferenceservicename=shop "
	// The requests begin in the same second as their responses end.
	first := time.Now().Add(-2 * time.Minute).Truncate(time.Second).Add(time.Second / 2)
	const old, canary = shop + "revision=shop-00001 version=v1", shop + "revision=shop-00002 version=v2 durationms=60"
	addTraffic(tt, first.Add(-31*time.Second), 30, slices.Repeat([]string{old}, 5)...)
	addTraffic(tt, first.Add(-time.Second), 101, old, old, old, canary, canary)
	addResponses(tt, first.Add(100*time.Second), shop+"revision=shop-00003 version==v3")

	got := cli.Run(t, gate+" --from "+tt.URL)
	timestamp := regexp.MustCompile(`\d{4}-\d\d-\d\d [\d:]{8}( [\w+-]+)?`)
	words := func(text string) []string { return strings.Fields(timestamp.ReplaceAllString(text, "TIME")) }
	if !slices.Equal(words(got.Stdout), words(output)) {
		t.Errorf("want stdout:\n%sgot %s", output, got)
	}
	since := first.Add(-time.Second / 2).UTC().Format(time.RFC3339)
	const csvSince2020 = "usage --compare --by version --since 2020-01-01 --time-zone UTC -o csv"
	for _, test := range []struct {
		command string
		status  int
		want    string
	}{
		{gate, 1, "requests as independent"},
		{versionGate, 1, `is worse than "v1" in`},
		{"usage --by service,version --compare=v1,v2 -o json", 0, `"scope":"default/shop","baseline":"v1","candidate":"v2","verdict":"worse"`},
		{"usage --compare", 0, `is worse than "shop-00001" in`},
		{"usage --compare", 0, `to compare the revision "shop-00003"`},
		{"usage --compare=shop-00001,shop-00002 -o json", 0, `"phases":[{"served":"baseline","since":`},
		{"usage --compare --fail-if-worse", 2, "--compare=shop-00001,shop-00003 --fail-if-worse"},
		{"usage --by version --compare --fail-if-worse", 2, `They have: "=v3", "v1", "v2"`},
		{"usage --compare=shop-00002,shop-00001 --fail-if-worse", 0, `better than "shop-00002" in: median latency, p95`},
		{"usage --compare=shop-00001,shop-00004 --fail-if-worse", 2, `"shop-00004" has logged no request yet`},
		{"usage --compare --where version=v1", 2, "cannot evaluate"},
		{csvSince2020, 0, ",v1,v2,duration_p50_ms,40,60,worse," + since},
		{csvSince2020, 0, ",v1,'=v3,cost_per_success,,,,"},
		{"usage --compare --by vresion", 2, "use version"},
		// A script's variables can be empty.
		{"usage --compare=, --fail-if-worse", 2, "must be OLD,NEW"},
		{"usage --compare= --fail-if-worse", 2, "must be OLD,NEW"},
		{"usage --compare=v1,v1", 2, "two different values"},
		{"usage --compare --step day", 2, "step"},
		{"usage --fail-if-worse", 2, "needs --compare"},
	} {
		clitest.CheckResult(t, cli.Run(t, strings.TrimSpace(test.command)+" --from "+tt.URL), test.status, test.want)
	}
}

// TestGateAsksForOneService follows the gate's advice. The canary in prod has logged nothing, and the one in staging is
// fine.
func TestGateAsksForOneService(t *testing.T) {
	t.Parallel()
	tt := clitest.NewTable(t)
	const shop = chat + "inferenceservicename=shop "
	addTraffic(tt, time.Now().Add(-5*time.Minute), 200,
		shop+"namespace=prod version=v1", shop+"namespace=staging version=v1", shop+"namespace=staging version=v2")

	gate := "usage --by version --compare=v1,v2 --fail-if-worse --from " + tt.URL
	refusal := cli.Run(t, gate)
	clitest.CheckResult(t, refusal, 2, "several services")
	_, advice, _ := strings.Cut(strings.TrimSpace(refusal.Stderr), "one of these filters: ")
	prod, staging, _ := strings.Cut(advice, ", ")
	clitest.CheckResult(t, cli.Run(t, gate+" "+prod), 2, `"v2" has logged no request yet`)
	clitest.CheckResult(t, cli.Run(t, gate+" "+staging), 0, "shows no difference",
		"Ruled out with 95 % confidence: failure rate +2 points, cut-off answers +10 points, median latency +35 %.")
}

func TestGateWithoutNamesPrintsACommandForEachService(t *testing.T) {
	t.Parallel()
	tt := clitest.NewTable(t)
	const shop, cart = "inferenceservicename=shop revision=shop-", "inferenceservicename=cart revision=cart-"
	first := time.Now().Add(-5 * time.Minute)
	addTraffic(tt, first, 60, shop+"v1-4-2")
	addTraffic(tt, first.Add(time.Minute), 60, shop+"v1-4-2", shop+"v1-5-1 statuscode=500", cart+"blue", cart+"green")

	refusal := cli.Run(t, "usage --since 1h --compare --fail-if-worse --from "+tt.URL)
	clitest.CheckResult(t, refusal, 2, `do not show which revision is the new one. They have: "cart-blue", "cart-green"`)
	command := regexp.MustCompile(`(?m)^  \S* (usage .*)$`).FindAllStringSubmatch(refusal.Stderr, -1)
	if len(command) != 1 || refusal.Stdout != "" {
		t.Fatalf("got %s, want one command and no verdict", refusal)
	}
	clitest.CheckResult(t, cli.Run(t, command[0][1]), 1, `"shop-v1-5-1" of "shop" is worse than "shop-v1-4-2"`)
}
