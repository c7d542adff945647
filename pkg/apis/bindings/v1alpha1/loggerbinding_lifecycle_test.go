/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1alpha1_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"knative.dev/pkg/apis"

	. "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

func TestSubjectsDecideWhetherABindingIsReady(t *testing.T) {
	bound := SubjectStatus{Name: "a", State: SubjectBound}
	waiting := SubjectStatus{Name: "b", State: SubjectWaiting, Message: "its next change"}
	rollingOut := SubjectStatus{Name: "c", State: SubjectRollingOut, Message: "soon"}
	conflict := SubjectStatus{Name: "d", State: SubjectNotBound, Message: "KServe's logger"}
	for what, test := range map[string]struct {
		subjects                 []SubjectStatus
		missing                  string
		status                   corev1.ConditionStatus
		bound, waiting, notBound int32
	}{
		"bound":                 {subjects: []SubjectStatus{bound}, status: corev1.ConditionTrue, bound: 1},
		"waiting for its owner": {subjects: []SubjectStatus{bound, waiting}, status: corev1.ConditionTrue, bound: 1, waiting: 1},
		"rolling out":           {subjects: []SubjectStatus{bound, waiting, rollingOut}, status: corev1.ConditionUnknown, bound: 1, waiting: 2},
		"not bound":             {subjects: []SubjectStatus{bound, waiting, rollingOut, conflict}, status: corev1.ConditionFalse, bound: 1, waiting: 2, notBound: 1},
		"none yet":              {status: corev1.ConditionTrue},
		"none possible":         {missing: "label the namespace", status: corev1.ConditionFalse},
	} {
		t.Run(what, func(t *testing.T) {
			var status LoggerBindingStatus
			status.MarkLogger(nil)
			status.MarkSubjects(test.subjects, nil, test.missing)
			for _, condition := range []apis.ConditionType{SubjectsBound, apis.ConditionReady} {
				if got := status.GetCondition(condition); got.Status != test.status {
					t.Errorf("%s is %+v, want %s", condition, got, test.status)
				}
			}
			if status.Bound != test.bound || status.Waiting != test.waiting || status.NotBound != test.notBound {
				t.Errorf("%d bound, %d waiting, %d not bound: want %d, %d, %d", status.Bound, status.Waiting, status.NotBound, test.bound, test.waiting, test.notBound)
			}
		})
	}
}

func TestTheListOfSubjectsIsBounded(t *testing.T) {
	var subjects []SubjectStatus
	var names []string
	for i := range 150 {
		subject := SubjectStatus{Name: fmt.Sprintf("s-%03d", i), State: SubjectBound}
		if i >= 140 {
			subject.State, subject.Message = SubjectNotBound, strings.Repeat("x", 1000)
		}
		subjects, names = append(subjects, subject), append(names, subject.Name)
	}
	var status LoggerBindingStatus
	status.MarkSubjects(subjects, names, "")
	if len(status.Subjects) != 100 || status.Subjects[0].Name != "s-140" || len(status.NewRevisions) != 100 {
		t.Errorf("%d subjects, the first is %s; %d new Revisions", len(status.Subjects), status.Subjects[0].Name, len(status.NewRevisions))
	}
	if status.NotBound != 10 || len(status.GetCondition(SubjectsBound).Message) > 4000 {
		t.Errorf("%d, %d bytes", status.NotBound, len(status.GetCondition(SubjectsBound).Message))
	}
}

// Ready says whether events are sent and each subject has the agent.
func TestOtherConditionsLeaveABindingReady(t *testing.T) {
	for condition, ready := range map[apis.ConditionType]bool{
		v1beta1.SinkResolved: false, v1beta1.MetadataReady: true, v1beta1.LoggerValid: true, v1beta1.AgentCurrent: true,
	} {
		binding := &LoggerBinding{}
		binding.Status.MarkSubjects([]SubjectStatus{{Name: "a", State: SubjectBound}}, nil, "")
		problems := make(v1beta1.Problems)
		problems.Add(condition, "Wrong", "something")
		binding.Status.MarkLogger(problems)
		if binding.IsReady() != ready {
			t.Errorf("with a problem of %s it is ready: %v", condition, !ready)
		}
		binding.Status.MarkLogger(nil)
		if !binding.IsReady() {
			t.Error("without a problem it isn't ready")
		}
		binding.Generation = 2
		if binding.IsReady() {
			t.Error("it is ready before the controller has seen the change")
		}
	}
}
