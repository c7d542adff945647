/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package check follows the path of an event through a cluster, and reports the first step at which it stops.
//
// [Collect] reads the cluster into a [Snapshot]. It only reads, and never calls a model. [Run] turns the Snapshot into
// a [Report], without I/O.
//
// # Types
//
//   - collector owns the reads in progress. Each read writes only to its own [List] or [Item], and the caller waits for
//     all of them before it reads a result, so the package has no lock.
//   - [Snapshot] owns the objects that were read for one namespace, and the indexes over them.
//   - [Model] owns the expected settings, the sidecars and the rules of one workload.
//   - [Report] owns the results of the rules.
//   - [Survey] owns the objects of one namespace or of all, and splits them into a Snapshot for each. Packages list and
//     preview read the cluster through it.
//   - [Coverage] is the conclusion of the rules about one Model if no sidecar is asked. Package list prints it.
//
// Only a Cluster must be safe for concurrent use.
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
// managedModel (knative.go, managed.go) is common to the models of the control plane, and podModel (pods.go) is
// common to the others. The steps up to "models" are in installation.go. The steps from "sink" on are routeRules,
// which know only the Model: sink.go, delivery.go, broker.go, trigger.go, table.go and arrival.go.
//
// # Rules
//
// A rule is a function from a Snapshot and a Model to results. A failure skips the model's later rules if they depend on
// its step, so the first failure of a report is the cause. A rule follows these conventions:
//
//   - It returns ok only for what it has seen. If a [List] or an [Item] has an error, it returns unread(err).
//   - A state that passes by itself, such as a rollout, is no failure and no warning while events arrive.
//   - Its text does not name the model, so that the results of many models merge. A command uses workloadName.
//   - It prints a sink or a subscriber with Snapshot.describe, because the path of a URL can be a secret.
//
// docs/architecture/README.md#make-a-change says how to add a fault.
package check

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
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

// isFatal reports whether a failure of the step skips the model's later steps. A delivery failure does not, because a
// later step may reveal its cause. Nor does one failing Trigger or subscriber, as others may work.
func (s Step) isFatal() bool {
	return s != StepDelivery && s != StepTrigger && s != StepSubscriber
}

// A rule decides one step for one model. It returns no result if the step does not apply to the model.
type rule struct {
	step Step
	run  func(*Snapshot, *Model) []Result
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

// routeRules check the path from the sink to the table. They run for every model, after the model's own rules.
var routeRules = []rule{
	{step: StepSink, run: checkSink},
	{step: StepDelivery, run: checkDelivery},
	{step: StepBroker, run: needsSink(checkBroker)},
	{step: StepTrigger, run: needsSink(checkTriggers)},
	{step: StepSubscriber, run: needsSink(checkSubscribers)},
	{step: StepTable, run: needsSink(checkTables)},
}

// Run evaluates all checks, and returns their report. It reads nothing but the snapshot.
func Run(s *Snapshot) *Report {
	results := checkInstallation(s)
	// logged collects the results of each model that is meant to be logged.
	var logged [][]Result
	for _, model := range s.Models {
		found := checkModel(s, model)
		results = append(results, found...)
		if !hasStatus(found, notLogged) {
			logged = append(logged, found)
		}
	}
	rateNotLogged(results, len(logged))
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

// checkModel runs the rules of a model in order, until one concludes the model's check or blocks the later ones.
func checkModel(s *Snapshot, model *Model) []Result {
	var results []Result
	rules := slices.Concat(model.rules, routeRules)
	for i, rule := range rules {
		found := rule.run(s, model)
		for _, result := range found {
			if result.Status == notLogged {
				result = confirmNotLogged(model, result)
			}
			results = append(results, result.at(rule.step, model))
		}

		isConcluded := slices.ContainsFunc(found, Result.concludesModel)
		failed, isBlocked := findBlockingStep(rule.step, found)
		if !isConcluded && !isBlocked {
			continue
		}
		for _, later := range rules[i+1:] {
			var lost []Result
			if later.step == StepDelivery {
				lost = checkOnlyLosses(s, model)
			}
			if lost != nil {
				results = append(results, lost...)
			} else if !isConcluded {
				results = append(results, blockedBy(failed).at(later.step, model))
			}
		}
		return results
	}
	return results
}

// confirmNotLogged compares a notLogged result with the model's pods. A sidecar keeps logging after its logger is
// removed, until a trusted controller tells it to stop.
func confirmNotLogged(model *Model, result Result) Result {
	reported := model.reportedSettings()
	isLogging := func(settings admin.SettingsStatus) bool { return !settings.Off }
	frozen := findFunc(reported, func(settings *admin.SettingsStatus) bool {
		return isLogging(*settings) && isCutOff(settings.Polls)
	})
	haveAllAnswered := len(reported) > 0 && len(reported) == len(model.Agents)

	switch {
	case frozen != nil:
		return failuref("%s, but its sidecar cannot get new settings, and still logs %s",
			result.Message, describeSettings(frozen.Mode, frozen.Payload, nil)).
			withRemedy("Deploy the model again from a changed manifest without the sidecar.")
	case slices.ContainsFunc(reported, isLogging):
		result.Message += ", but its sidecar has not stopped logging yet"
	case model.deploysAgent && !haveAllAnswered:
		result.Message += ", but a sidecar remains, and may still log"
	default:
		result.Message = "not logged: " + result.Message
	}
	return result
}

// findBlockingStep reports whether the results of a step prevent the model's later steps from running. failed is the
// cause: either step itself, or an earlier step that blocked it, as "controller" can block "logger".
func findBlockingStep(step Step, results []Result) (failed Step, isBlocked bool) {
	if step.isFatal() && hasFailure(results) {
		return step, true
	}
	for _, result := range results {
		if result.BlockedBy != "" {
			return result.BlockedBy, true
		}
	}
	return "", false
}

// rateNotLogged sets the final status of notLogged results. They are failures if no model is logged at all. Otherwise
// they are probably intended, and only informational.
func rateNotLogged(results []Result, loggedModels int) {
	for i := range results {
		result := &results[i]
		if result.Status != notLogged {
			continue
		}
		if loggedModels == 0 {
			result.Status = Failure
		} else {
			result.Status = Info
			result.Remedy = ""
		}
	}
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

// expandNames replaces the placeholders {workload} and {name} in a remedy. It repeats a line with a placeholder for
// each of the first maxLineNames models, so that each command works when it is pasted.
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
