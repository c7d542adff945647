//go:build linux

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package ci tests the scripts in .ci, with stand-ins for make, go, apt-get and sudo.
package ci

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"
)

const repoRoot = "../../.."

// notInCI has the make targets that neither script has to call, with the reason. A new target belongs here or in one of
// the scripts.
var notInCI = map[string]string{
	"verify":      "runs with MODULES, and make lint checks the other module",
	"lint":        "make verify runs it",
	"conformance": "make e2e runs its test",
	"wire":        "needs the build from before a change",
	"codegen":     "writes files, which make verify compares",
	"screenshots": "writes files",
	"release":     "make e2e SUITE=release runs it",
	"manifests":   "make e2e SUITE=release runs it",
	"bench":       "only measures",
}

// standIn records its call. As make, it fails for the words in FAIL. For the target in LEAK or HANG, it starts a
// process that would hold the script's output open forever.
const standIn = `#!/usr/bin/env bash
name=${0##*/}
echo "$name $*" >>"$CALLS"
[[ "$name $1" != "make test" ]] || echo "zone $TZ" >>"$CALLS"
case "$name $1" in
"make $LEAK") sleep infinity & ;;
"make $HANG") echo hanging; sleep infinity ;;
esac
[[ $CI == true && -z ${KUBECONFIG:-} && " $FAIL " != *" $1 "* && " $FAIL " != *" ${2:-none} "* ]]
`

// systemStandIns let a test choose the user with USER_ID, the hour with UTC_HOUR, and the host with PLATFORM. sudo
// records its command without its four options.
var systemStandIns = map[string]string{
	"date":  "#!/usr/bin/env bash\necho ${UTC_HOUR:-0}\n",
	"id":    "#!/usr/bin/env bash\necho ${USER_ID:-0}\n",
	"uname": "#!/usr/bin/env bash\necho $PLATFORM\n",
	"sudo":  "#!/usr/bin/env bash\nshift 4\necho \"sudo $1 $2\" >>\"$CALLS\"\nexec \"$@\"\n",
}

var (
	documentedTarget = regexp.MustCompile(`(?m)^([a-z0-9-]+):.*## `)
	summaryLine      = regexp.MustCompile(`^(\S+) +(passed|FAILED) in \d+m\d\ds$`)
)

// machine is a PATH with the shell's basic tools, and with stand-ins for all that the scripts install or call.
type machine struct {
	t      *testing.T
	binDir string
	env    []string
}

func newMachine(t *testing.T, env ...string) *machine {
	t.Helper()
	m := &machine{t: t, binDir: t.TempDir(), env: env}
	for _, name := range strings.Fields("bash cat chrt dirname mktemp rm sleep tee touch") {
		path, err := exec.LookPath(name)
		m.must(err)
		m.must(os.Symlink(path, filepath.Join(m.binDir, name)))
	}
	const standIns = "make go apt-get git curl gcc g++ strace chromium npm jq openssl java javac mvn pgrep " +
		"micromamba promtool aws"
	for _, name := range strings.Fields(standIns) {
		m.must(os.WriteFile(filepath.Join(m.binDir, name), []byte(standIn), 0o700))
	}
	// The scripts look for the zones in TZDIR, so a machine without tzdata gives the same calls.
	m.must(os.Mkdir(filepath.Join(m.binDir, "Etc"), 0o700))
	for name, script := range systemStandIns {
		m.must(os.WriteFile(filepath.Join(m.binDir, name), []byte(script), 0o700))
	}
	m.must(os.WriteFile(m.callsFile(), nil, 0o600))
	return m
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) callsFile() string {
	return filepath.Join(m.binDir, "calls")
}

// calls returns the arguments of each call of a stand-in, in order.
func (m *machine) calls(program string) []string {
	m.t.Helper()
	content, err := os.ReadFile(m.callsFile())
	m.must(err)
	var calls []string
	for line := range strings.Lines(string(content)) {
		if args, ok := strings.CutPrefix(line, program+" "); ok {
			calls = append(calls, strings.TrimSpace(args))
		}
	}
	return calls
}

type result struct {
	status int
	output string
	// summary has the lines at the end of the output, such as "fuzz passed".
	summary []string
}

// run runs a script until no process holds its output open. It sends SIGTERM when the stand-in for make hangs.
func (m *machine) run(script string, args ...string) result {
	m.t.Helper()
	// Go's test cache knows only the files that the test itself has read.
	readFile(m.t, ".ci/lib.sh")
	readFile(m.t, script)

	cmd := exec.Command(filepath.Join(repoRoot, script), args...)
	cmd.Env = []string{"PATH=" + m.binDir, "CALLS=" + m.callsFile(), "TZDIR=" + m.binDir, "KUBECONFIG=production"}
	cmd.Env = append(cmd.Env, m.env...)
	stdout, err := cmd.StdoutPipe()
	m.must(err)
	cmd.Stderr = cmd.Stdout
	m.must(cmd.Start())

	var got result
	lines := bufio.NewScanner(io.TeeReader(stdout, m.t.Output()))
	for lines.Scan() {
		got.output += lines.Text() + "\n"
		if lines.Text() == "hanging" {
			m.must(cmd.Process.Signal(syscall.SIGTERM))
		}
		if match := summaryLine.FindStringSubmatch(lines.Text()); match != nil {
			got.summary = append(got.summary, match[1]+" "+match[2])
		} else {
			got.summary = nil
		}
	}
	m.must(lines.Err())
	_ = cmd.Wait() // The caller judges the status.
	got.status = cmd.ProcessState.ExitCode()
	return got
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(repoRoot, path))
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func expectEqual[T any](t *testing.T, name string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want, +got):\n%s", name, diff)
	}
}

func TestEveryCheckingTargetRuns(t *testing.T) {
	m := newMachine(t)
	expectEqual(t, "status of .ci/run", m.run(".ci/run", "all").status, 0)
	expectEqual(t, "status of .ci/nightly", m.run(".ci/nightly").status, 0)

	var targets []string
	for _, match := range documentedTarget.FindAllSubmatch(readFile(t, "Makefile"), -1) {
		targets = append(targets, string(match[1]))
	}
	// A call with a variable, such as "e2e TESTS=…", runs only a part of its target.
	accounted := slices.DeleteFunc(m.calls("make"), func(call string) bool { return strings.Contains(call, "=") })
	slices.Sort(accounted)
	accounted = slices.Compact(accounted)
	for target := range notInCI {
		accounted = append(accounted, target)
	}
	slices.Sort(accounted)
	slices.Sort(targets)
	expectEqual(t, "the targets of the scripts and of notInCI, against the Makefile", accounted, targets)
	expectEqual(t, "a script runs the slow tests", slices.Contains(m.calls("make"), "test FULL=1"), true)

	for _, call := range []string{"verify MODULES=. hack/cluster", "lint MODULES=cmd/sidenote-table"} {
		expectEqual(t, "a script runs make "+call, slices.Contains(m.calls("make"), call), true)
	}

	scripts, err := filepath.Glob(filepath.Join(repoRoot, "hack/e2e-*.sh"))
	if err != nil || len(scripts) == 0 {
		t.Fatalf("got the e2e suites %v and the error %v, want at least one suite", scripts, err)
	}
	for _, script := range scripts {
		suite := strings.TrimSuffix(strings.TrimPrefix(filepath.Base(script), "e2e-"), ".sh")
		expectEqual(t, "a script runs the e2e suite "+suite, slices.Contains(m.calls("make"), "e2e SUITE="+suite), true)
	}
}

func TestWorkflowsRunEverything(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a script for each job of each workflow")
	}
	tests := []struct{ workflow, dimension, script, everything string }{
		{"ci.yml", "stage", ".ci/run", "all"},
		{"nightly.yml", "suites", ".ci/nightly", ""},
	}
	for _, test := range tests {
		var workflow struct {
			Jobs map[string]struct {
				Strategy struct{ Matrix map[string][]string }
			}
		}
		if err := yaml.Unmarshal(readFile(t, ".github/workflows/"+test.workflow), &workflow); err != nil {
			t.Fatal(err)
		}

		m := newMachine(t)
		var got []string
		for _, arguments := range workflow.Jobs["run"].Strategy.Matrix[test.dimension] {
			got = append(got, m.run(test.script, strings.Fields(arguments)...).summary...)
		}
		want := m.run(test.script, strings.Fields(test.everything)...).summary
		if len(want) == 0 {
			t.Fatalf("%s ran nothing", test.script)
		}
		slices.Sort(got)
		slices.Sort(want)
		// Each job installs its tools.
		expectEqual(t, "the steps of "+test.workflow, slices.Compact(got), want)
	}
}

func TestShortRun(t *testing.T) {
	got := newMachine(t).run(".ci/run")

	// The static checks end at any time.
	slices.Sort(got.summary)
	expectEqual(t, "status", got.status, 0)
	expectEqual(t, "steps", strings.ReplaceAll(strings.Join(got.summary, " "), " passed", ""),
		"alerts client cluster cluster-up quickstart race-agent test tools upgrade verify")
}

func TestOnlyLongRunsBuildEveryEarlierCommit(t *testing.T) {
	for command, want := range map[string]string{
		".ci/run upgrade": "upgrade", ".ci/run upgrade-full": "upgrade FULL=1", ".ci/nightly upgrade-full": "upgrade FULL=1",
	} {
		m := newMachine(t)
		script, stage, _ := strings.Cut(command, " ")
		expectEqual(t, "status of "+command, m.run(script, stage).status, 0)
		expectEqual(t, "make targets of "+command, m.calls("make"), []string{want})
	}

	for env, want := range map[string]int{"FULL=": 2, "FULL=1": 0} {
		expectEqual(t, "test runs with -short for "+env, strings.Count(dryRun(t, "upgrade", env), " -short "), want)
	}
}

func TestContributingNamesEveryStage(t *testing.T) {
	usage := newMachine(t).run(".ci/run", "unknown").output
	_, stages, found := strings.Cut(strings.TrimSuffix(usage, " all\n"), "choose from ")
	expectEqual(t, "the error lists the stages", found, true)

	page := string(readFile(t, "CONTRIBUTING.md"))
	for _, stage := range strings.Fields(stages) {
		expectEqual(t, "the table has a row for "+stage, strings.Contains(page, "\n| `"+stage+"` |"), true)
	}
}

func TestStages(t *testing.T) {
	tests := []struct {
		stages, missing string
		wantStatus      int
		wantSummary     string
		wantSudo        string
	}{
		{stages: "static", missing: "chromium", wantSummary: "tools verify client alerts"},
		{stages: "race", missing: "gcc", wantSummary: "tools race", wantSudo: "apt-get update, apt-get install"},
		{stages: "faults test", wantSummary: "tools quickstart test faults", wantSudo: "make faults"},
		{
			stages: "cluster kserve-page", wantSummary: "tools cluster-up cluster kserve-page-up kserve-page",
			wantSudo: "make up, make e2e, make down, make up-kserve, make e2e, make down",
		},
		{stages: "test cluster", missing: "micromamba", wantStatus: 1, wantSummary: "tools FAILED"},
		{stages: "test lint", wantStatus: 2},
	}
	for _, test := range tests {
		t.Run(test.stages, func(t *testing.T) {
			m := newMachine(t, "USER_ID=1000")
			if test.missing != "" {
				m.must(os.Remove(filepath.Join(m.binDir, test.missing)))
			}
			got := m.run(".ci/run", strings.Fields(test.stages)...)

			expectEqual(t, "status", got.status, test.wantStatus)
			expectEqual(t, "steps", strings.ReplaceAll(strings.Join(got.summary, " "), " passed", ""), test.wantSummary)
			expectEqual(t, "commands as root", strings.Join(m.calls("sudo"), ", "), test.wantSudo)
		})
	}
}

func TestTestsRunOnAnotherDateThanUTC(t *testing.T) {
	for _, hour := range []int{0, 9, 10, 11, 12, 23} {
		m := newMachine(t, "UTC_HOUR="+strconv.Itoa(hour))
		expectEqual(t, "status", m.run(".ci/run", "test").status, 0)
		zone, err := time.LoadLocation(strings.Join(m.calls("zone"), ""))
		m.must(err)

		if now := time.Date(2027, time.January, 2, hour, 30, 0, 0, time.UTC); now.In(zone).Day() == now.Day() {
			t.Errorf("at %s: got the zone %s, which has the same date", now, zone)
		}
	}
}

func TestNightly(t *testing.T) {
	tests := []struct {
		name, env, suites string
		// missing is a tool that the machine lacks.
		missing     string
		wantStatus  int
		wantMake    string
		wantSummary string
		wantPackage string
	}{
		{
			name: "each suite has its own cluster", suites: "e2e-kserve fuzz e2e-llm e2e-tls",
			wantMake:    "up-kserve e2e SUITE=kserve down fuzz up-standard e2e SUITE=llm down up e2e SUITE=tls down",
			wantSummary: "e2e-kserve passed, fuzz passed, e2e-llm passed, e2e-tls passed",
		},
		{
			name: "suites fail", env: "FAIL=scale e2e", suites: "scale e2e fuzz", wantStatus: 1,
			wantMake: "scale up e2e down fuzz", wantSummary: "scale FAILED, e2e FAILED, fuzz passed",
		},
		{
			name: "the cluster does not start", env: "FAIL=up", suites: "e2e fuzz", wantStatus: 1,
			wantMake: "up down fuzz", wantSummary: "e2e FAILED, fuzz passed",
		},
		{
			name: "a tool is missing", missing: "mvn", suites: "kafka",
			wantMake: "kafka", wantSummary: "kafka passed", wantPackage: "maven",
		},
		{
			name: "a tool cannot be installed", missing: "mvn", env: "FAIL=install", suites: "kafka fuzz", wantStatus: 1,
			wantMake: "fuzz", wantSummary: "kafka FAILED, fuzz passed", wantPackage: "maven",
		},
		{
			name: "a suite leaves a process behind", env: "LEAK=fuzz", suites: "fuzz",
			wantMake: "fuzz", wantSummary: "fuzz passed",
		},
		{
			name: "a signal arrives", env: "HANG=e2e", suites: "scale e2e fuzz", wantStatus: 143,
			wantMake: "scale up e2e down", wantSummary: "scale passed",
		},
		{name: "a suite is unknown", suites: "fuzz release", wantStatus: 2},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			m := newMachine(t, test.env)
			if test.missing != "" {
				m.must(os.Remove(filepath.Join(m.binDir, test.missing)))
			}
			got := m.run(".ci/nightly", strings.Fields(test.suites)...)

			expectEqual(t, "status", got.status, test.wantStatus)
			expectEqual(t, "make targets", strings.Join(m.calls("make"), " "), test.wantMake)
			expectEqual(t, "summary", strings.Join(got.summary, ", "), test.wantSummary)
			installs := strings.Join(m.calls("apt-get"), " ")
			if (installs == "") != (test.wantPackage == "") || !strings.Contains(installs, test.wantPackage) {
				t.Errorf("got the apt-get arguments %q, want the package %q", installs, test.wantPackage)
			}
		})
	}
}

func TestRunStopsAtAFailure(t *testing.T) {
	// verify runs in the background, and the stage cluster calls make e2e.
	for target, wantDown := range map[string]bool{"chart": false, "verify": true, "cluster": true} {
		t.Run(target, func(t *testing.T) {
			m := newMachine(t, "FAIL="+strings.Replace(target, "cluster", "e2e", 1))
			got := m.run(".ci/run", "all")

			expectEqual(t, "status", got.status, 1)
			expectEqual(t, "the summary names it", slices.Contains(got.summary, target+" FAILED"), true)
			expectEqual(t, "the last stage ran", slices.Contains(got.summary, "kserve-page passed"), false)
			expectEqual(t, "make down ran", slices.Contains(m.calls("make"), "down"), wantDown)
		})
	}
}

func TestClusterNamesARemedyBeforeItBuilds(t *testing.T) {
	tests := []struct {
		name, platform, missing, command string
		wantWords                        string
	}{
		{"supported host", "Linux x86_64", "", "up", ""},
		{"up without micromamba", "Linux x86_64", "micromamba", "up", "micromamba kind"},
		{"build without micromamba", "Linux x86_64", "micromamba", "build", "micromamba KUBEBUILDER_ASSETS"},
		{"down without micromamba", "Linux x86_64", "micromamba", "down", ""},
		{"Mac", "Darwin arm64", "", "build", "Darwin KUBEBUILDER_ASSETS"},
		{"Linux on Arm", "Linux aarch64", "", "up", "aarch64 kind"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			m := newMachine(t, "PLATFORM="+test.platform, "CI=true", "KUBECONFIG=")
			if test.missing != "" {
				m.must(os.Remove(filepath.Join(m.binDir, test.missing)))
			}
			got := m.run("hack/cluster.sh", test.command)

			isRefused := test.wantWords != ""
			expectEqual(t, "the script failed", got.status != 0, isRefused)
			expectEqual(t, "go ran", len(m.calls("go")) > 0, !isRefused)
			for _, word := range strings.Fields(test.wantWords) {
				expectEqual(t, "the output names "+word, strings.Contains(got.output, word), true)
			}
		})
	}
}

// dryRun returns the commands of a make target. env holds the variables of the environment.
func dryRun(t *testing.T, target, env string) string {
	t.Helper()
	readFile(t, "Makefile")
	cmd := exec.Command("make", "--dry-run", "--directory", repoRoot, target)
	cmd.Env = strings.Fields(env)
	output, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return string(output)
}

func TestTimeZoneBypassesTheTestCache(t *testing.T) {
	for env, want := range map[string]bool{"FULL=1": false, "TZ=Etc/GMT+12": true, "TZ=Etc/GMT+12 FULL=1": true} {
		expectEqual(t, "-count=1 with "+env, strings.Contains(dryRun(t, "test", env), "-count=1"), want)
	}
}
