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
	"github.com/sidenote-dev/sidenote/pkg/testing/fixture"
)

// said returns a condition's status, reason and message as one text.
func said(status *v1beta1.InferenceServiceStatus, condition apis.ConditionType) string {
	got := status.GetCondition(condition)
	if got == nil {
		return "absent"
	}
	return strings.TrimSpace(string(got.Status) + " " + got.Reason + " " + got.Message)
}

// reporting returns a Knative Service whose condition Ready has these fields.
func reporting(ready string, patches ...string) *servingv1.Service {
	return fixture.Patched(fixture.FromYAML[servingv1.Service]("{metadata: {generation: 3}, status: {observedGeneration: 3, conditions: [{type: Ready, "+ready+"}]}}"), patches...)
}

func TestReadyFollowsTheKnativeService(t *testing.T) {
	const ready, failed, changed = `status: "True"`, `status: "False", reason: RevisionFailed, message: no 100% of it`, "metadata: {generation: 4}"
	for what, test := range map[string]struct {
		service *servingv1.Service
		want    string
	}{
		"it has said nothing":         {reporting("", "status: {conditions: null}"), "Unknown Deploying"},
		"it is ready":                 {reporting(ready), "True"},
		"it has failed":               {reporting(failed), "False RevisionFailed no 100% of it"},
		"it is deploying":             {reporting("status: Unknown, reason: Deploying, message: pods"), "Unknown Deploying pods"},
		"it is ready with the last":   {reporting(ready, changed), "Unknown OutOfDate"},
		"it had failed with the last": {reporting(failed, changed), "Unknown OutOfDate"},
	} {
		t.Run(what, func(t *testing.T) {
			var status v1beta1.InferenceServiceStatus
			status.PropagateService(v1beta1.PredictorComponent, test.service)
			for _, condition := range []apis.ConditionType{v1beta1.PredictorReady, apis.ConditionReady} {
				if got := said(&status, condition); !strings.HasPrefix(got, test.want) {
					t.Errorf("%s is %q, want %q", condition, got, test.want)
				}
			}
		})
	}
}

// An object may have any number of problems, of any length.
func TestAMessageIsBounded(t *testing.T) {
	problems := make(v1beta1.Problems)
	problems.Add(v1beta1.LoggerValid, "Ignored", strings.Repeat("東", 10_000))
	for range 1000 {
		problems.Add(v1beta1.LoggerValid, "Ignored", "100% none")
	}
	var status v1beta1.InferenceServiceStatus
	status.MarkLoggers(problems)
	got := said(&status, v1beta1.LoggerValid)
	if !strings.HasPrefix(got, "False Ignored 東") || !strings.Contains(got, "100% none") ||
		!strings.HasSuffix(got, "; and 993 more") || len(got) > 1000 || !utf8.ValidString(got) {
		t.Errorf("it says %q", got)
	}
}

func TestServingNeverDependsOnLogging(t *testing.T) {
	var status v1beta1.InferenceServiceStatus
	status.PropagateService(v1beta1.PredictorComponent, reporting(`status: "True"`))

	conditions := append(v1beta1.LoggerConditions(), v1beta1.LoggerReady)
	problems := make(v1beta1.Problems)
	for _, condition := range conditions {
		problems.Add(condition, "Wrong", "100% gone")
	}
	status.MarkLoggers(problems)
	for _, condition := range conditions {
		if got := status.GetCondition(condition); !got.IsFalse() || got.Severity != apis.ConditionSeverityInfo {
			t.Errorf("%s is %+v, want False with severity Info", condition, got)
		}
	}
	if got := said(&status, apis.ConditionReady); got != "True" {
		t.Errorf("Ready is %q", got)
	}
	status.MarkLoggers(nil)
	for _, condition := range append(conditions, apis.ConditionReady) {
		if got := said(&status, condition); got != "True" {
			t.Errorf("%s is %q, want True", condition, got)
		}
	}

	// And logging that is well makes no model ready.
	status.MarkServiceRejected(v1beta1.PredictorComponent, errors.New("admission says 100% no"))
	if got, want := said(&status, apis.ConditionReady), "False ServiceNotWritten admission says 100% no"; got != want {
		t.Errorf("Ready is %q, want %q", got, want)
	}
	status.MarkServiceNotOwned(v1beta1.PredictorComponent, "theirs")
	if got := said(&status, apis.ConditionReady); !strings.HasPrefix(got, "False NotOwned") || !strings.Contains(got, "rename the InferenceService") {
		t.Errorf("Ready is %q, want NotOwned with a remedy", got)
	}
}
