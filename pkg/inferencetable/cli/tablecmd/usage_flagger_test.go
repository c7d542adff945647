/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/util/jsonpath"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

// flaggerHooks returns the scripts of the sample's hooks by their type.
func flaggerHooks(t *testing.T) map[string]string {
	t.Helper()
	sample, err := os.ReadFile("../../../../samples/gate/flagger.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var canary struct {
		Spec struct {
			Analysis struct {
				Webhooks []struct {
					Type     string
					Metadata struct{ Cmd string }
				}
			}
		}
	}
	documents := strings.Split(string(sample), "\n---\n")
	if err := yaml.Unmarshal([]byte(documents[len(documents)-1]), &canary); err != nil {
		t.Fatal(err)
	}
	hooks := map[string]string{}
	for _, hook := range canary.Spec.Analysis.Webhooks {
		hooks[hook.Type] = hook.Metadata.Cmd
	}
	return hooks
}

// runHook runs a script as Flagger's load tester does. kubectl prints a text, and sidenote exits with a status. It
// returns the arguments of both, and whether the script has succeeded.
func runHook(t *testing.T, script, text string, status int) (kubectl, sidenote []string, succeeds bool) {
	t.Helper()
	commands := fmt.Sprintf(`kubectl() { echo "$*" >&2; echo %q; }; sidenote() { echo "$*" >&2; return %d; }; `, text, status)
	output, err := exec.CommandContext(t.Context(), "bash", "-c", commands+script).CombinedOutput()
	if _, hasExited := errors.AsType[*exec.ExitError](err); err != nil && !hasExited {
		t.Fatal(err)
	}
	first, second, _ := strings.Cut(string(output), "\n")
	return strings.Fields(first), strings.Fields(second), err == nil
}

// TestFlaggerHooks follows a hook from the Knative Service, through kubectl's JSONPath library, to the CLI and back.
func TestFlaggerHooks(t *testing.T) {
	t.Parallel()
	tt := clitest.NewTable(t)
	const shop = "inferenceservicename=shop revision=shop-"
	addTraffic(tt, time.Now().Add(-5*time.Minute), 200, shop+"9", shop+"good", shop+"bad statuscode=500")

	hooks := flaggerHooks(t)
	for _, test := range []struct{ primary, canary, want string }{
		{"shop-9", "shop-good", "rollout"}, {"shop-9", "shop-bad", "rollback"},
		{"shop-9", "shop-starting", ""}, {"shop-9", "shop-9", ""}, {"", "shop-good", ""},
	} {
		service := map[string]any{
			"metadata": map[string]any{"annotations": map[string]any{"flagger.app/primary-revision": test.primary}},
			"status":   map[string]any{"latestCreatedRevisionName": test.canary},
		}
		for _, kind := range []string{"rollout", "rollback"} {
			kubectl, _, _ := runHook(t, hooks[kind], "", 0)
			var names strings.Builder
			path := jsonpath.New(kind)
			template := strings.TrimPrefix(kubectl[len(kubectl)-1], "--output=jsonpath=")
			if err := errors.Join(path.Parse(template), path.Execute(&names, service)); err != nil {
				t.Fatal(err)
			}
			_, arguments, _ := runHook(t, hooks[kind], names.String(), 0)
			arguments[slices.Index(arguments, "--namespace=team-a")] = "--from=" + tt.URL
			result := cli.Run(t, strings.Join(arguments, " "))
			if _, _, succeeds := runHook(t, hooks[kind], names.String(), result.Status()); succeeds != (kind == test.want) {
				t.Errorf("%v: the %s hook succeeds = %t after %s", test, kind, succeeds, result)
			}
		}
	}
}
