/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

func TestMarkSubjects(t *testing.T) {
	boundSubject := SubjectStatus{Name: "a", State: SubjectBound}
	waitingSubject := SubjectStatus{Name: "b", State: SubjectWaiting, Message: "waiting for the next change"}
	rollingOutSubject := SubjectStatus{Name: "c", State: SubjectRollingOut, Message: "rollout in progress"}
	notBoundSubject := SubjectStatus{Name: "d", State: SubjectNotBound, Message: "conflicts with KServe's logger"}

	type subjectCounts struct{ bound, waiting, notBound int32 }
	tests := map[string]struct {
		subjects     []SubjectStatus
		selectionErr error
		wantStatus   corev1.ConditionStatus
		wantCounts   subjectCounts
	}{
		"all bound": {
			subjects:   []SubjectStatus{boundSubject},
			wantStatus: corev1.ConditionTrue,
			wantCounts: subjectCounts{bound: 1},
		},
		"one waiting": {
			subjects:   []SubjectStatus{boundSubject, waitingSubject},
			wantStatus: corev1.ConditionTrue,
			wantCounts: subjectCounts{bound: 1, waiting: 1},
		},
		"one rolling out": {
			subjects:   []SubjectStatus{boundSubject, waitingSubject, rollingOutSubject},
			wantStatus: corev1.ConditionUnknown,
			wantCounts: subjectCounts{bound: 1, waiting: 2},
		},
		"one not bound": {
			subjects:   []SubjectStatus{boundSubject, waitingSubject, rollingOutSubject, notBoundSubject},
			wantStatus: corev1.ConditionFalse,
			wantCounts: subjectCounts{bound: 1, waiting: 2, notBound: 1},
		},
		"no subjects": {
			wantStatus: corev1.ConditionTrue,
		},
		"selection problem": {
			selectionErr: errors.New("label the namespace"),
			wantStatus:   corev1.ConditionFalse,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var status LoggerBindingStatus
			status.MarkLogger(nil)
			status.MarkSubjects(test.subjects, nil, test.selectionErr)

			for _, conditionType := range []apis.ConditionType{SubjectsBound, apis.ConditionReady} {
				if got := status.GetCondition(conditionType); got.Status != test.wantStatus {
					t.Errorf("%s: got %+v, want status %s", conditionType, got, test.wantStatus)
				}
			}
			gotCounts := subjectCounts{bound: status.Bound, waiting: status.Waiting, notBound: status.NotBound}
			if gotCounts != test.wantCounts {
				t.Errorf("got counts %+v, want %+v", gotCounts, test.wantCounts)
			}
		})
	}
}

func TestMarkSubjectsTruncatesLists(t *testing.T) {
	// There are 150 subjects, and the last 10 are not bound.
	var subjects []SubjectStatus
	var names []string
	for i := range 150 {
		subject := SubjectStatus{Name: fmt.Sprintf("s-%03d", i), State: SubjectBound}
		if i >= 140 {
			subject.State = SubjectNotBound
			subject.Message = strings.Repeat("x", 1000)
		}
		subjects = append(subjects, subject)
		names = append(names, subject.Name)
	}

	var status LoggerBindingStatus
	status.MarkSubjects(subjects, names, nil)

	if got := len(status.Subjects); got != 100 {
		t.Fatalf("got %d subjects, want 100", got)
	}
	if got := status.Subjects[0].Name; got != "s-140" {
		t.Errorf("got first subject %s, want s-140", got)
	}
	if got := len(status.NewRevisions); got != 100 {
		t.Errorf("got %d new Revisions, want 100", got)
	}
	if status.NotBound != 10 {
		t.Errorf("got NotBound %d, want 10", status.NotBound)
	}
	if got := len(status.GetCondition(SubjectsBound).Message); got > 4000 {
		t.Errorf("got a message of %d bytes, want at most 4000", got)
	}
}

func TestMarkSubjectsPrefersProblems(t *testing.T) {
	omitted := []apis.ConditionType{v1beta1.MetadataReady, v1beta1.SinkResolved}
	tests := map[string]struct {
		// healthy of 300 subjects only have an outdated image.
		healthy     int
		message     string
		wantOmitted []apis.ConditionType
	}{
		"all problems fit":  {healthy: 200, message: "short"},
		"too many subjects": {healthy: 199, message: "short", wantOmitted: omitted},
		"too many bytes":    {healthy: 200, message: strings.Repeat("<", 100_000), wantOmitted: omitted},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			problems := make(v1beta1.Problems)
			problems.Add(v1beta1.AgentCurrent, v1beta1.ReasonBehind, errors.New("outdated"))
			healthy := SubjectStatus{Name: "healthy", State: SubjectWaiting, Problems: problems.Statuses()}
			for range 50 {
				problems.Add(v1beta1.MetadataReady, "AttributeMissing", errors.New(test.message))
			}
			problems.Add(v1beta1.SinkResolved, v1beta1.ReasonNotResolved, errors.New(test.message))
			broken := SubjectStatus{Name: "broken", State: SubjectBound, Problems: problems.Statuses()}
			subjects := slices.Concat(slices.Repeat([]SubjectStatus{healthy}, test.healthy),
				slices.Repeat([]SubjectStatus{broken}, 300-test.healthy))

			var status LoggerBindingStatus
			status.MarkSubjects(subjects, nil, nil)

			if len(status.Subjects) == 0 || status.Subjects[0].Name != "broken" {
				t.Fatal("the subjects do not start with a broken one")
			}
			var reasons []string
			for _, problem := range status.Subjects[0].Problems {
				reasons = append(reasons, problem.Reason)
			}
			want := "Behind " + strings.Repeat("AttributeMissing ", 8) + "TooManyProblems NotResolved"
			if got := strings.Join(reasons, " "); got != want {
				t.Errorf("got reasons %q, want %q", got, want)
			}
			if !slices.Equal(status.OmittedProblemTypes, test.wantOmitted) {
				t.Errorf("got omitted types %v, want %v", status.OmittedProblemTypes, test.wantOmitted)
			}
			if encoded, err := json.Marshal(status); err != nil || len(encoded) > 260<<10 {
				t.Errorf("got %d bytes and error %v, want at most 260 KiB", len(encoded), err)
			}
		})
	}
}

// Of the logger conditions, only SinkResolved affects Ready.
func TestIsReadyWithLoggerProblems(t *testing.T) {
	wantReadyWithProblem := map[apis.ConditionType]bool{
		v1beta1.SinkResolved:  false,
		v1beta1.MetadataReady: true,
		v1beta1.LoggerValid:   true,
		v1beta1.AgentCurrent:  true,
		v1beta1.SinkShareable: true,
	}
	for conditionType, wantReady := range wantReadyWithProblem {
		t.Run(string(conditionType), func(t *testing.T) {
			binding := &LoggerBinding{}
			binding.Status.MarkSubjects([]SubjectStatus{{Name: "a", State: SubjectBound}}, nil, nil)

			problems := make(v1beta1.Problems)
			problems.Add(conditionType, "TestReason", errors.New("test message"))
			binding.Status.MarkLogger(problems)
			if got := binding.IsReady(); got != wantReady {
				t.Errorf("with a problem: IsReady() = %t, want %t", got, wantReady)
			}

			binding.Status.MarkLogger(nil)
			if !binding.IsReady() {
				t.Error("without problems: IsReady() = false, want true")
			}

			binding.Generation = 2
			if binding.IsReady() {
				t.Error("with an unobserved generation: IsReady() = true, want false")
			}
		})
	}
}
