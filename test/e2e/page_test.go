//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// pageStepTimeout bounds one block of commands, which may wait for a model.
const pageStepTimeout = 15 * time.Minute

var (
	// pageBlock captures the indentation, the language and the body of a fenced block in a list item.
	pageBlock = regexp.MustCompile("(?ms)^( +)```(sh|text)\n(.*?)^ +```$")
	// checkLine captures the status and the step in a line of sidenote check.
	checkLine = regexp.MustCompile(`^(\w+) +(\S+)  `)
	// variableWord matches a word that can differ between runs, such as a time, a count or the ID of an exchange.
	variableWord = regexp.MustCompile(`[\d.]+ m?s\b|\S*\d\S*|\b[a-z]{14}\b`)
)

// pageStep is a block of commands, and the output that the page shows for it, if any.
type pageStep struct {
	commands string
	output   string
}

// runPage follows an installation page with the manifests and the CLI of this checkout. See pageShell.follow.
func runPage(t *testing.T, link string, replacements ...string) (namespace string) {
	t.Helper()
	return newCheckoutShell(t).follow(link, replacements...).name
}

// newCheckoutShell returns a shell with the manifests and the CLI of this checkout.
func newCheckoutShell(t *testing.T) *pageShell {
	t.Helper()
	manifests, err := buildManifests()
	if err != nil {
		t.Fatal(err)
	}
	cli, err := buildCLI()
	if err != nil {
		t.Fatal(err)
	}
	shell := newPageShell(t, manifests)
	if err := os.Symlink(cli, filepath.Join(shell.dir, "sidenote")); err != nil {
		t.Fatal(err)
	}
	return shell
}

func readPage(t *testing.T, path string) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(repoRoot, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// follow takes the numbered steps of an installation, given by a link to its section. See readSteps.
//
// It runs each "sh" block that is indented in a list item. A "text" block is the output of the commands before it, and
// the last one must come from "sidenote check". The first step that shows output and all later ones are repeated until
// every output matches, so they must be repeatable. Each earlier step must succeed at once.
//
// replacements holds pairs of old and new text. The page creates the namespace team-a, which is then replaced by the
// namespace that follow returns.
func (s *pageShell) follow(link string, replacements ...string) *testNamespace {
	t := s.t
	t.Helper()
	ns := reserveNamespace(t)
	page := replaceEach(t, readSteps(t, link), replacements...)
	steps := parsePage(strings.ReplaceAll(page, "team-a", ns.name))

	firstShown := slices.IndexFunc(steps, func(step pageStep) bool { return step.output != "" })
	if firstShown < 0 || !steps[len(steps)-1].isCheck() || steps[len(steps)-1].output == "" {
		t.Fatalf("%s: the steps must end with sidenote check and its output", link)
	}

	for _, step := range steps[:firstShown] {
		if err := s.run(step); err != nil {
			t.Fatalf("%s: %v", link, err)
		}
	}
	// An ingress and a Trigger report that they are ready a moment before they work.
	ns.waitFor("the output that "+link+" shows", func() error {
		for _, step := range steps[firstShown:] {
			if err := s.run(step); err != nil {
				return err
			}
		}
		return nil
	})
	return ns
}

func parsePage(page string) []pageStep {
	var steps []pageStep
	for _, match := range pageBlock.FindAllStringSubmatch(page, -1) {
		indentation, language := match[1], match[2]
		body := strings.ReplaceAll("\n"+match[3], "\n"+indentation, "\n")[1:]
		if language == "sh" {
			steps = append(steps, pageStep{commands: body})
		} else if len(steps) > 0 {
			steps[len(steps)-1].output = body
		}
	}
	return steps
}

// parseSection returns the steps below a heading of a page. Their blocks name no language, so that follow skips them.
func parseSection(t *testing.T, path, heading string) []pageStep {
	t.Helper()
	_, section, _ := strings.Cut(readPage(t, path), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	steps := parsePage(strings.ReplaceAll(section, "\n\n   ```\n", "\n\n   ```sh\n"))
	if len(steps) == 0 {
		t.Fatalf("%s has no steps below the heading %q", path, heading)
	}
	return steps
}

func (s pageStep) isCheck() bool {
	return strings.Contains(s.commands, "sidenote check")
}

// compare returns an error unless output matches what the page shows.
func (s pageStep) compare(output string) error {
	want, got := outlineOutput(s.output), outlineOutput(output)
	if s.isCheck() {
		want, got = outlineCheck(s.output), outlineCheck(output)
	} else if strings.Contains(s.commands, "sidenote find") {
		// Each attempt adds an exchange.
		got = got[:min(len(got), len(want))]
	}
	if diff := cmp.Diff(want, got); diff != "" {
		return fmt.Errorf("the output differs (-page, +got):\n%s\n%s%s", diff, s.commands, output)
	}
	return nil
}

// outlineOutput returns the lines of an output, without its alignment and the words that differ between runs.
func outlineOutput(output string) []string {
	var lines []string
	for line := range strings.Lines(strings.TrimSpace(output)) {
		lines = append(lines, variableWord.ReplaceAllString(strings.Join(strings.Fields(line), " "), "*"))
	}
	return lines
}

// outlineCheck returns the status and the name of each step in the output of sidenote check, and its summary. It
// leaves out the steps that list what else the cluster has. A warning or a failure in those changes the summary.
func outlineCheck(output string) []string {
	clusterSteps := []string{"kubernetes", "serving", "eventing", "kserve", "controller", "webhook"}
	var steps []string
	for line := range strings.Lines(output) {
		match := checkLine.FindStringSubmatch(line)
		switch {
		case match != nil && !slices.Contains(clusterSteps, match[2]):
			steps = append(steps, match[1]+" "+match[2])
		case match == nil && !strings.HasPrefix(line, " "):
			steps = append(steps, strings.TrimSpace(line))
		}
	}
	return slices.Compact(steps)
}

// pageShell runs commands with bash, for a reader who has the files of a release but neither Go nor ko. Exported
// variables carry over.
type pageShell struct {
	t *testing.T
	// dir is the working directory and first in PATH. It holds a copy of the files, and the shell's configuration.
	dir string
}

func newPageShell(t *testing.T, filesDir string) *pageShell {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filesDir)); err != nil {
		t.Fatal(err)
	}
	const missingTool = "#!/bin/sh\necho \"a page must not need $0\" >&2\nexit 127\n"
	files := map[string]string{
		"go":      missingTool,
		"ko":      missingTool,
		".curlrc": curlConfig(),
		"exports": fmt.Sprintf(`export CURL_HOME=%[1]q PATH=%[1]q:"$PATH"`, dir),
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return &pageShell{t: t, dir: dir}
}

// curlConfig returns a .curlrc that sends requests for models to SIDENOTE_INGRESS, if that variable is set.
func curlConfig() string {
	ingress, err := url.Parse(os.Getenv("SIDENOTE_INGRESS"))
	if err != nil || ingress.Host == "" {
		return ""
	}
	return fmt.Sprintf("noproxy = \"*\"\nconnect-to = \":80:%s\"\n", ingress.Host)
}

// run runs a step, and compares its standard output with the page.
func (s *pageShell) run(step pageStep) error {
	stdout, err := s.execute(step.commands)
	if err != nil || step.output == "" {
		return err
	}
	return step.compare(stdout)
}

// execute returns the standard output of commands. With -v, the test prints that output.
func (s *pageShell) execute(commands string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), pageStepTimeout)
	defer cancel()

	script := fmt.Sprintf("source %[1]q\n%[2]s\nexport -p >%[1]q", filepath.Join(s.dir, "exports"), commands)
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-o", "errexit", "-o", "pipefail", "-c", script)
	cmd.Dir = s.dir
	cmd.Stderr = &stderr
	cmd.WaitDelay = time.Minute

	stdout, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%w:\n%s\n%s%s", err, commands, stdout, &stderr)
	}
	s.t.Logf("\n%s\n%s", commands, stdout)
	return string(stdout), nil
}

func (s *pageShell) mustRun(commands string) (stdout string) {
	s.t.Helper()
	stdout, err := s.execute(commands)
	if err != nil {
		s.t.Fatal(err)
	}
	return stdout
}

func (s *pageShell) expect(commands string, words ...string) {
	s.t.Helper()
	if stdout := s.mustRun(commands); !containsAll(stdout, words) {
		s.t.Errorf("%s: got this output, want %q:\n%s", commands, words, stdout)
	}
}

// underLoad makes a change while the models get requests, none of which may fail. It returns their request IDs.
func underLoad(models []*testModel, change func()) map[*testModel][]string {
	sent := make(map[*testModel][]string)
	for _, model := range models {
		stop := model.startLoad(2, 100*time.Millisecond)
		defer func() {
			sent[model] = stop()
			model.t.Logf("%s got %d requests", model.name, len(sent[model]))
		}()
	}
	change()
	return sent
}

// findCommand returns the first command with a prefix in a page.
func findCommand(t *testing.T, page, prefix string) string {
	t.Helper()
	_, rest, isFound := strings.Cut(readPage(t, page), prefix)
	if !isFound {
		t.Fatalf("%s has no command that starts with %q", page, prefix)
	}
	return prefix + rest[:strings.IndexAny(rest, "`\n")]
}
