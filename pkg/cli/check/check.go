/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package check follows the path of an event through a cluster, and reports the first step at which it stops.
//
// [Collect] reads the cluster into a [Snapshot]. It only reads, and never calls a model. [Run] turns the Snapshot into
// a [Report], without I/O.
//
// # Models
//
// Each way to install the agent has a finder, which turns its objects into a [Model]: the settings that the agent
// should follow, its running agents, and the rules for the steps from opt-in to settings.
//
//	inferenceservice.go  Sidenote's InferenceService        managedModel
//	binding.go           a Knative Service with a binding   managedModel
//	kserve.go            KServe with Sidenote's agent image podModel
//	llmservice.go        KServe's LLMInferenceService       podModel
//	plain.go             a Deployment, StatefulSet or pod   podModel
//
// managedModel (knative.go) has what is common to the models of the control plane, and podModel (pods.go) what is
// common to the others. The steps before those of a model are in installation.go. Those after them are routeRules,
// which know only the Model: sink.go, delivery.go, broker.go, trigger.go and table.go.
//
// # Rules
//
// A rule is a function from a Snapshot and a Model to results. A failure skips the model's later rules, unless its rule
// is a branch, so the first failure of a report is the cause. A rule follows these conventions:
//
//   - It returns ok only for what it has seen. If a [List] or an [Item] has an error, it returns unread(err).
//   - A state that passes by itself, such as a rollout, is no failure and no warning while events arrive.
//   - Its text does not name the model, so that the results of many models merge. A command uses workloadName.
//   - It prints a sink or a subscriber with Snapshot.describe, because the path of a URL can be a secret.
//
// docs/architecture/development.md says how to add a step.
package check

import (
	"cmp"
	"slices"
	"strings"
)

// Step is the stable ID of a step. It is also the step's anchor in docs/guides/check.md.
type Step string

// The steps.
const (
	StepKubernetes Step = "kubernetes"
	StepServing    Step = "serving"
	StepEventing   Step = "eventing"
	StepKServe     Step = "kserve"
	StepController Step = "controller"
	StepWebhook    Step = "webhook"
	StepModels     Step = "models"
	StepOptIn      Step = "opt-in"
	StepLogger     Step = "logger"
	StepAgent      Step = "agent"
	StepSettings   Step = "settings"
	StepSink       Step = "sink"
	StepDelivery   Step = "delivery"
	StepBroker     Step = "broker"
	StepTrigger    Step = "trigger"
	StepSubscriber Step = "subscriber"
	StepTable      Step = "table"
)

// Steps returns all steps in the order of a report, which follows the path of an event.
func Steps() []Step {
	return []Step{
		StepKubernetes, StepServing, StepEventing, StepKServe, StepController, StepWebhook,
		StepModels, StepOptIn, StepLogger, StepAgent, StepSettings,
		StepSink, StepDelivery, StepBroker, StepTrigger, StepSubscriber, StepTable,
	}
}

// A rule decides one step for one model. It returns no result if the step does not apply to the model.
type rule struct {
	step Step
	run  func(*Snapshot, *Model) []Result
	// isBranch is true if the later steps do not depend on this one, so they still run after it has failed.
	isBranch bool
}

// always is a rule whose result is already known.
func always(step Step, result Result) rule {
	return rule{step: step, run: func(*Snapshot, *Model) []Result { return []Result{result} }}
}

// firstFinding returns the results of the first check that has any, or nil.
func firstFinding(s *Snapshot, checks ...func(*Snapshot) []Result) []Result {
	for _, check := range checks {
		if results := check(s); results != nil {
			return results
		}
	}
	return nil
}

// routeRules follow the rules of a model's kind. They are the same for every kind.
var routeRules = []rule{
	{step: StepSink, run: checkSink},
	{step: StepDelivery, run: checkDelivery, isBranch: true},
	{step: StepBroker, run: needsSink(checkBroker)},
	{step: StepTrigger, run: needsSink(checkTriggers), isBranch: true},
	{step: StepSubscriber, run: needsSink(checkSubscribers), isBranch: true},
	{step: StepTable, run: needsSink(checkTables)},
}

// Run decides every step. It reads nothing but the snapshot.
func Run(s *Snapshot) *Report {
	results := checkInstallation(s)
	// logged has the results of each model that is meant to be logged.
	var logged [][]Result
	for _, model := range s.Models {
		found := checkModel(s, model)
		if !slices.ContainsFunc(found, func(r Result) bool { return r.isNotLogged }) {
			logged = append(logged, found)
		}
		results = append(results, found...)
	}
	for i := range results {
		switch result := &results[i]; {
		case result.isNotLogged && len(logged) == 0:
			result.Status = Failure
		case result.isNotLogged:
			result.Remedy = ""
		}
	}
	if !hasFailure(results) {
		results = append(results, checkRequiredTriggers(s, logged)...)
	}

	results = merge(results)
	order := Steps()
	slices.SortStableFunc(results, func(a, b Result) int {
		return cmp.Compare(slices.Index(order, a.Step), slices.Index(order, b.Step))
	})
	return newReport(s, results)
}

// checkModel runs the rules of a model in order, and skips those that follow a failure.
func checkModel(s *Snapshot, model *Model) []Result {
	var results []Result
	var failedStep Step
	for _, rule := range slices.Concat(model.rules, routeRules) {
		found := []Result{blockedBy(failedStep)}
		if failedStep == "" {
			found = rule.run(s, model)
		}

		isLast := false
		for _, result := range found {
			result.Step = rule.step
			result.Models = []string{model.String()}
			result.models = []*Model{model}
			results = append(results, result)

			isLast = isLast || result.isLast
			if result.Status == Failure && !rule.isBranch {
				failedStep = rule.step
			}
			failedStep = cmp.Or(failedStep, result.BlockedBy)
		}
		if isLast {
			break
		}
	}
	return results
}

// merge joins the results that differ only in their model.
func merge(results []Result) []Result {
	type key struct {
		step                     Step
		status                   Status
		subject, message, remedy string
	}
	var merged []Result
	indexes := make(map[key]int)
	for _, result := range results {
		k := key{result.Step, result.Status, result.Subject, result.Message, result.Remedy}
		i, isKnown := indexes[k]
		if !isKnown {
			indexes[k] = len(merged)
			merged = append(merged, result)
			continue
		}
		for _, model := range result.models {
			if !slices.Contains(merged[i].models, model) {
				merged[i].models = append(merged[i].models, model)
				merged[i].Models = append(merged[i].Models, model.String())
			}
		}
	}

	for i := range merged {
		result := &merged[i]
		result.Message = sanitize(result.Message)
		result.Remedy = sanitize(expandNames(result.Remedy, result.models))
	}
	return merged
}

// expandNames replaces workloadName and modelName. It repeats their line for the first few models, so that each command
// works when it is pasted.
func expandNames(remedy string, models []*Model) string {
	if len(models) == 0 {
		return remedy
	}
	var lines []string
	for line := range strings.SplitSeq(remedy, "\n") {
		for _, model := range models[:min(len(models), maxLineNames)] {
			names := strings.NewReplacer(workloadName, model.Workload, modelName, model.Name)
			lines = append(lines, names.Replace(line))
		}
	}
	return strings.Join(slices.Compact(lines), "\n")
}
