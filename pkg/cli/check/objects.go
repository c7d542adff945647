/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

// This file defines the types that the objects of Knative, KServe and Sidenote share. Their own API packages would
// nearly double the source that the CLI is built from, so the steps decode only the fields that they read.

// Address is the address that a sink resolves to.
type Address struct {
	URL string `json:"url"`
}

// Condition is one condition of an object's status.
type Condition struct {
	Type    string `json:"type"`
	Status  string `json:"status"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

// IsTrue reports whether the condition exists and is true.
func (c *Condition) IsTrue() bool { return c != nil && c.Status == "True" }

// IsFalse reports whether the condition exists and is false.
func (c *Condition) IsFalse() bool { return c != nil && c.Status == "False" }

// Problem is one cause of a false condition, as Sidenote's controllers report it. Type and Reason decide what it means.
// Message and Remedy are only displayed.
type Problem struct {
	Type    string `json:"type"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
	Remedy  string `json:"remedy"`
}

// findProblem returns the first problem of a condition, or nil.
func findProblem(problems []Problem, conditionType string) *Problem {
	return findFunc(problems, func(p *Problem) bool { return p.Type == conditionType })
}

// ObjectStatus is the part of a status that follows Knative's conventions.
type ObjectStatus struct {
	ObservedGeneration int64       `json:"observedGeneration"`
	Conditions         []Condition `json:"conditions"`
}

// Condition returns the condition of a type, or nil.
func (s *ObjectStatus) Condition(conditionType string) *Condition {
	return findFunc(s.Conditions, func(c *Condition) bool { return c.Type == conditionType })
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
