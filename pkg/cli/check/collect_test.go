/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check_test

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/sidenote-dev/sidenote/pkg/cli/check"
)

func TestReadsDoNotGrowWithTheModels(t *testing.T) {
	collect := func(copies, maxPods int) (*scriptedCluster, *check.Snapshot) {
		cluster := newScriptedCluster(t, "installation", "bound")
		cluster.copy(t, "fraud", copies)
		options := check.Options{Namespace: "demo", MaxPods: maxPods}
		snapshot, err := check.Collect(t.Context(), cluster, options, scriptTime)
		mustSucceed(t, err)
		return cluster, snapshot
	}

	one, _ := collect(0, 0)
	many, snapshot := collect(29, 0)
	if len(snapshot.Models) != 30 {
		t.Fatalf("got %d models, want 30", len(snapshot.Models))
	}
	if got, want := many.apiReads.Load(), one.apiReads.Load(); got != want {
		t.Errorf("got %d requests for 30 models, want %d as for one", got, want)
	}
	if got := many.podReads.Load(); got != check.DefaultMaxPods {
		t.Errorf("%d pods were asked, want %d", got, check.DefaultMaxPods)
	}
	if all, _ := collect(29, 100); all.podReads.Load() != 30 {
		t.Errorf("%d pods were asked with a limit of 100, want all 30", all.podReads.Load())
	}
}

// hangingCluster never answers for the paths that contain a substring.
type hangingCluster struct {
	*scriptedCluster
	text string
}

func (c hangingCluster) Get(ctx context.Context, path string, query url.Values, into any) error {
	if strings.Contains(path, c.text) {
		<-ctx.Done()
	}
	return c.scriptedCluster.Get(ctx, path, query, into)
}

func (c hangingCluster) GetFromPod(ctx context.Context, _, _ string, _ int, _ string) ([]byte, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestEveryReadEnds(t *testing.T) {
	for _, test := range []struct{ name, hangs, want string }{
		{"the API server", "/", "cannot list deployments.apps in demo: no answer in time"},
		{"one resource", "/revisions", "cannot list revisions.serving.knative.dev in demo: no answer in time"},
		{"a pod", "nothing", "cannot read /status of pod fraud-00001-deployment-8tqxz: no answer in time"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := hangingCluster{newScriptedCluster(t, "installation", "bound"), test.hangs}
				snapshot, err := check.Collect(t.Context(), cluster, check.Options{Namespace: "demo"}, scriptTime)
				if err == nil {
					err = snapshot.Revisions.Err
				}
				if err == nil {
					err = snapshot.Models[0].Agents[0].Err
				}
				if err == nil || err.Error() != test.want {
					t.Errorf("got the error %v, want %q", err, test.want)
				}
			})
		})
	}
}

func TestSummary(t *testing.T) {
	ok := check.Result{Step: check.StepAgent, Status: check.OK}
	warning := check.Result{Step: check.StepSettings, Status: check.Warning}
	failure := check.Result{Step: check.StepSink, Status: check.Failure}
	unread := check.Result{Step: check.StepWebhook, Status: check.Skipped}
	blocked := check.Result{Step: check.StepTable, Status: check.Skipped, BlockedBy: check.StepSink}

	for want, report := range map[string]check.Report{
		"No failure and no warning.": {Status: check.OK, Results: []check.Result{ok}},
		"2 warnings, no failure.":    {Status: check.Warning, Results: []check.Result{warning, warning}},
		"Incomplete: 1 warning, 1 step not checked. No failure in the other steps.": {
			Status: check.Skipped, Results: []check.Result{unread, unread, ok, warning},
		},
		"1 failure. Start with the step sink.": {Status: check.Failure, Results: []check.Result{ok, failure, blocked}},
	} {
		if got := report.Summary(); got != want {
			t.Errorf("got the summary %q, want %q", got, want)
		}
	}
}
