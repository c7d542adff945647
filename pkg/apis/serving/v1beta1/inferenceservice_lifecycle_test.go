/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1_test

import (
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// formatCondition returns a condition as "<status> <reason> <message>", or "absent".
func formatCondition(status *v1beta1.InferenceServiceStatus, conditionType apis.ConditionType) string {
	condition := status.GetCondition(conditionType)
	if condition == nil {
		return "absent"
	}
	return strings.TrimSpace(string(condition.Status) + " " + condition.Reason + " " + condition.Message)
}

// knativeService returns a Knative Service at generation 3 whose Ready condition has readyFields, with patches applied.
func knativeService(readyFields string, patches ...string) *servingv1.Service {
	service := fixture.FromYAML[servingv1.Service](
		"metadata: {generation: 3}",
		"status: {observedGeneration: 3, conditions: [{type: Ready, "+readyFields+"}]}",
	)
	return fixture.Patched(service, patches...)
}

// The messages in these tests contain a percent sign, to check that they are never used as format strings.

func TestPropagateServiceReadiness(t *testing.T) {
	const (
		readyFields    = `status: "True"`
		failureFields  = `status: "False", reason: RevisionFailed, message: 100% of pods failed`
		nextGeneration = "metadata: {generation: 4}"
	)
	tests := map[string]struct {
		service    *servingv1.Service
		wantPrefix string
	}{
		"no conditions": {
			service:    knativeService("", "status: {conditions: null}"),
			wantPrefix: "Unknown Deploying",
		},
		"ready": {
			service:    knativeService(readyFields),
			wantPrefix: "True",
		},
		"failed": {
			service:    knativeService(failureFields),
			wantPrefix: "False RevisionFailed 100% of pods failed",
		},
		"deploying": {
			service:    knativeService("status: Unknown, reason: Deploying, message: pods"),
			wantPrefix: "Unknown Deploying pods",
		},
		"ready at an older generation": {
			service:    knativeService(readyFields, nextGeneration),
			wantPrefix: "Unknown OutOfDate",
		},
		"failed at an older generation": {
			service:    knativeService(failureFields, nextGeneration),
			wantPrefix: "Unknown OutOfDate",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var status v1beta1.InferenceServiceStatus
			status.PropagateService(v1beta1.PredictorComponent, test.service)

			for _, conditionType := range []apis.ConditionType{v1beta1.PredictorReady, apis.ConditionReady} {
				if got := formatCondition(&status, conditionType); !strings.HasPrefix(got, test.wantPrefix) {
					t.Errorf("%s: got %q, want prefix %q", conditionType, got, test.wantPrefix)
				}
			}
		})
	}
}

func TestMarkLoggersTruncatesMessage(t *testing.T) {
	problems := make(v1beta1.Problems)
	problems.Add(v1beta1.LoggerValid, "Ignored", errors.New(strings.Repeat("東", 10_000)))
	for range 1000 {
		problems.Add(v1beta1.LoggerValid, "Ignored", errors.New("100% invalid"))
	}

	var status v1beta1.InferenceServiceStatus
	status.MarkLoggers(problems)

	got := formatCondition(&status, v1beta1.LoggerValid)
	if want := "False Ignored 東"; !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want prefix %q", got, want)
	}
	if want := "100% invalid"; !strings.Contains(got, want) {
		t.Errorf("got %q, want substring %q", got, want)
	}
	if want := "; and 993 more"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want suffix %q", got, want)
	}
	if len(got) > 1000 {
		t.Errorf("got %d bytes, want at most 1000", len(got))
	}
	if !utf8.ValidString(got) {
		t.Errorf("got %q, want valid UTF-8", got)
	}
}

func TestReadyIgnoresLoggerConditions(t *testing.T) {
	loggerConditions := append(v1beta1.LoggerConditions(), v1beta1.LoggerReady)
	var status v1beta1.InferenceServiceStatus
	status.PropagateService(v1beta1.PredictorComponent, knativeService(`status: "True"`))

	// A broken logger leaves the InferenceService ready.
	problems := make(v1beta1.Problems)
	for _, conditionType := range loggerConditions {
		problems.Add(conditionType, "TestReason", errors.New("100% broken"))
	}
	status.MarkLoggers(problems)
	for _, conditionType := range loggerConditions {
		wantSeverity := apis.ConditionSeverityInfo
		if conditionType == v1beta1.SinkShareable {
			wantSeverity = apis.ConditionSeverityWarning
		}
		if got := status.GetCondition(conditionType); !got.IsFalse() || got.Severity != wantSeverity {
			t.Errorf("%s: got %+v, want False with severity %s", conditionType, got, wantSeverity)
		}
	}
	if got := formatCondition(&status, apis.ConditionReady); got != "True" {
		t.Errorf("Ready: got %q, want True", got)
	}

	// The logger conditions recover.
	status.MarkLoggers(nil)
	for _, conditionType := range append(loggerConditions, apis.ConditionReady) {
		if got := formatCondition(&status, conditionType); got != "True" {
			t.Errorf("%s: got %q, want True", conditionType, got)
		}
	}

	// A healthy logger does not hide a failed predictor.
	status.MarkServiceRejected(v1beta1.PredictorComponent, errors.New("quota is 100% used"))
	got := formatCondition(&status, apis.ConditionReady)
	if want := "False ServiceNotWritten quota is 100% used"; got != want {
		t.Errorf("Ready: got %q, want %q", got, want)
	}

	status.MarkServiceNotOwned(v1beta1.PredictorComponent, "other-service")
	got = formatCondition(&status, apis.ConditionReady)
	if !strings.HasPrefix(got, "False NotOwned") || !strings.Contains(got, "rename the InferenceService") {
		t.Errorf("Ready: got %q, want False NotOwned with a remedy", got)
	}
}
