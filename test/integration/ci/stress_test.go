/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ci

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestStressListsFailures(t *testing.T) {
	if testing.Short() {
		t.Skip("compiles another test")
	}
	cmd := exec.Command(filepath.Join(repoRoot, "hack/stress.sh"), "3", "./test/integration/ci/testdata/flaky")
	output, _ := cmd.CombinedOutput()

	// go test prints the seed of a run that fails.
	seeds := regexp.MustCompile(`-test.shuffle (\d+)`).FindAllSubmatch(output, -1)
	if len(seeds) != 2 {
		t.Fatalf("got %d failed runs, want 2:\n%s", len(seeds), output)
	}
	want := fmt.Sprintf(`%[1]s: TestFailsOnOneCore
  GOMAXPROCS=1 go test -short -count=1 -shuffle=%[2]s %[1]s
%[1]s: did not build, crashed or timed out
  GOMAXPROCS=16 go test -short -count=1 -shuffle=%[3]s %[1]s
`, "github.com/sidenote-dev/sidenote/test/integration/ci/testdata/flaky", seeds[0][1], seeds[1][1])
	_, got, _ := strings.Cut(string(output), "== stress: 2 of 3 rounds failed\n")
	expectEqual(t, "the list of failures", got, want)
	expectEqual(t, "status", cmd.ProcessState.ExitCode(), 1)
}
