/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"fmt"
	"slices"
	"strings"

	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
)

// The conditions of a logger. Serving never depends on them.
const (
	// SinkResolved: the sink has an address, and agents have the token that the sink asks for, if any.
	SinkResolved apis.ConditionType = "SinkResolved"
	// MetadataReady: events carry every attribute that the logger lists.
	MetadataReady apis.ConditionType = "MetadataReady"
	// LoggerValid: everything else that the logger specifies holds, such as the dead letter sink, and somebody
	// runs each probe of the model that its owner doesn't do without.
	LoggerValid apis.ConditionType = "LoggerValid"
	// AgentCurrent: running agents follow the present settings, and have the image and the token that a new one
	// would get.
	AgentCurrent apis.ConditionType = "AgentCurrent"
)

// LoggerConditions returns the conditions of every logger.
func LoggerConditions() []apis.ConditionType {
	return []apis.ConditionType{SinkResolved, MetadataReady, LoggerValid, AgentCurrent}
}

// Problems has what is wrong with loggers, by the conditions that say so.
//
// +k8s:deepcopy-gen=false
type Problems map[apis.ConditionType][]Problem

// Problem says what is wrong, and what to do.
//
// +k8s:deepcopy-gen=false
type Problem struct{ Reason, Message string }

// Add adds a problem of a condition.
func (p Problems) Add(condition apis.ConditionType, reason, message string) {
	p[condition] = append(p[condition], Problem{reason, strings.Join(strings.Fields(message), " ")})
}

// AddResolved adds what is wrong with a logger, after the name of whose it is. Whoever asks for the address of a sink says
// more of that.
func (p Problems) AddResolved(name string, problems []loggerspec.Problem) {
	for _, problem := range problems {
		switch problem.Reason {
		case loggerspec.AttributeMissing:
			p.Add(MetadataReady, string(problem.Reason), name+"events go without an attribute: "+problem.String())
		case loggerspec.Invalid:
			p.Add(LoggerValid, string(loggerspec.Ignored), name+"agents keep their last settings: "+problem.String())
		case loggerspec.Ignored:
			p.Add(LoggerValid, string(problem.Reason), name+problem.String())
		}
	}
}

// SinkLoopMessage says of a sink that it is the service whose events it would receive.
const SinkLoopMessage = "is this service itself, which would receive its own events without end: name another sink"

// ReasonNotResolved is that of a sink without an address.
const ReasonNotResolved = "NotResolved"

// AreTransient reports whether a sink may get an address later, without a change that wakes the controller.
func (p Problems) AreTransient() bool {
	for _, problems := range p {
		if slices.ContainsFunc(problems, func(problem Problem) bool { return problem.Reason == ReasonNotResolved }) {
			return true
		}
	}
	return false
}

// Mark sets conditions: each is true without a problem.
func (p Problems) Mark(manager apis.ConditionManager, conditions ...apis.ConditionType) {
	for _, condition := range conditions {
		if len(p[condition]) == 0 {
			manager.MarkTrue(condition)
			continue
		}
		messages := make([]string, 0, len(p[condition]))
		for _, problem := range p[condition] {
			messages = append(messages, problem.Message)
		}
		manager.MarkFalse(condition, p[condition][0].Reason, "%s", JoinTruncated(messages))
	}
}

// Bounds of a condition's message, because what an object may have is not bounded.
const (
	maxListed      = 8
	maxListedBytes = 400
)

// JoinTruncated lists texts in a condition's message, each cut to 400 bytes, and the number of those after the
// first 8.
func JoinTruncated(texts []string) string {
	listed := make([]string, 0, maxListed+1)
	for i, text := range texts {
		if i == maxListed {
			listed = append(listed, fmt.Sprintf("and %d more", len(texts)-i))
			break
		}
		if len(text) > maxListedBytes {
			text = strings.ToValidUTF8(text[:maxListedBytes], "") + "…"
		}
		listed = append(listed, text)
	}
	return strings.Join(listed, "; ")
}
