/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// findProblem returns the first problem of a condition, or nil.
func findProblem(problems []v1beta1.ProblemStatus, conditionType apis.ConditionType) *v1beta1.ProblemStatus {
	return findFunc(problems, func(p *v1beta1.ProblemStatus) bool { return p.Type == conditionType })
}

// findFunc returns the first item that matches, or nil.
func findFunc[T any](items []T, matches func(*T) bool) *T {
	for i := range items {
		if matches(&items[i]) {
			return &items[i]
		}
	}
	return nil
}
