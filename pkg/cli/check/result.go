/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// guideURL is the page that has a section for each step.
const guideURL = "https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/check.md"

// workloadName stands for Model.Workload in the command of a remedy, so that the results of many models stay identical
// and are merged.
const workloadName = "{workload}"

// modelName is a placeholder for Model.Name in a suggested command. It keeps the results of different models identical,
// so that they can be merged.
const modelName = "{name}"

// Status is the outcome of a step.
type Status string

// The values of Status.
const (
	// OK means that the step was seen to work.
	OK Status = "ok"
	// Info is a fact that needs no action, such as a model that is scaled to zero.
	Info Status = "info"
	// Warning means that events arrive, but something needs attention.
	Warning Status = "warning"
	// Failure means that events do not arrive, that a filter is ignored, or that a part of Sidenote is down.
	Failure Status = "failure"
	// Skipped means that the step was not decided, because it could not be read or follows a failure.
	Skipped Status = "skipped"

	// notLogged means that nobody has asked to log the model. rateNotLogged replaces it before output.
	notLogged Status = "not logged"
)

// Result is one line of a report.
type Result struct {
	Step   Step   `json:"step"`
	Status Status `json:"status"`
	// Models names the models to which this result applies. It is empty for a result about the installation.
	Models []string `json:"models,omitempty"`
	// Subject names the object that the result is about, if a step has several, such as a Trigger.
	Subject string `json:"subject,omitempty"`
	// Message says what was found. It is complete without Subject, and does not name the model.
	Message string `json:"message"`
	// Remedy says what to do. A command is on a line of its own.
	Remedy string `json:"remedy,omitempty"`
	// Link is the URL of the step's documentation. It is set for a failure and a warning.
	Link string `json:"link,omitempty"`
	// BlockedBy is the failed step because of which this one was skipped.
	BlockedBy Step `json:"blocked_by,omitempty"`

	models []*Model
	// isConclusion ends the model's check, so that its later steps are omitted.
	isConclusion bool
	// isBeyondLimits is true if the step was skipped because of the command's own limits, such as --max-pods.
	isBeyondLimits bool
}

func okf(format string, args ...any) Result      { return newResult(OK, format, args...) }
func infof(format string, args ...any) Result    { return newResult(Info, format, args...) }
func warningf(format string, args ...any) Result { return newResult(Warning, format, args...) }
func failuref(format string, args ...any) Result { return newResult(Failure, format, args...) }
func skippedf(format string, args ...any) Result { return newResult(Skipped, format, args...) }

func newResult(status Status, format string, args ...any) Result {
	return Result{Status: status, Message: fmt.Sprintf(format, args...)}
}

// notLoggedf says why no logger applies to a model. confirmNotLogged completes the message.
func notLoggedf(format string, args ...any) Result {
	return newResult(notLogged, format, args...)
}

// problemResult returns a problem as a line of a report.
func problemResult(status Status, p *v1beta1.ProblemStatus) Result {
	result := newResult(status, "%s", p.Message)
	if p.Remedy != "" {
		result.Remedy = sentence(p.Remedy)
	}
	return result
}

// sentence capitalizes a message and ends it with a period.
func sentence(message string) string {
	if strings.HasPrefix(message, "spec.") {
		return message + "."
	}
	return strings.ToUpper(message[:1]) + message[1:] + "."
}

// maxTextRunes bounds a message or a remedy.
const maxTextRunes = 1000

var urlSecrets = regexp.MustCompile(`(://)(?:[^\s/"]*@)?([^\s?"]*)(?:\?[^\s"]*)?`)

// sanitize truncates a message, and redacts the user and the query of its URLs.
// The message may quote any controller or pod.
func sanitize(text string) string {
	return strutil.TruncateRunes(urlSecrets.ReplaceAllString(text, "$1$2"), maxTextRunes)
}

// unread is the result of a step that needs something that could not be read. It names the right that is missing.
func unread(err error) Result {
	if read, isRead := errors.AsType[*readError](err); isRead && apierrors.IsForbidden(err) {
		return skippedf("needs the right to %s", read.action)
	}
	result := skippedf("%v", err)
	result.isBeyondLimits = errors.Is(err, errNotAsked) || errors.Is(err, errTooManyNamespaces)
	return result
}

// blockedBy is the result of a step that follows a failure.
func blockedBy(failed Step) Result {
	result := skippedf("follows the failed step %s", failed)
	result.BlockedBy = failed
	return result
}

// compareSeverity orders results by how much attention they need, the most first.
func compareSeverity(a, b Result) int {
	order := []Status{Failure, Warning, Skipped, OK, Info}
	return cmp.Compare(slices.Index(order, a.Status), slices.Index(order, b.Status))
}

func (r Result) withRemedy(format string, args ...any) Result {
	r.Remedy = fmt.Sprintf(format, args...)
	return r
}

func (r Result) about(subject string) Result {
	r.Subject = subject
	return r
}

// at returns the result as the outcome of a step for a model.
func (r Result) at(step Step, model *Model) Result {
	r.Step = step
	r.Models = []string{model.String()}
	r.models = []*Model{model}
	return r
}

// editing declares that the remedy edits an object. If a controller owns that object and would revert the edit, the
// remedy refers to the owner instead.
func (r Result) editing(object metav1.Object) Result {
	owner := metav1.GetControllerOfNoCopy(object)
	if owner == nil {
		return r
	}
	return r.withRemedy("%s %s controls %s, and would revert an edit. Correct this through that owner, "+
		"or report it to the maintainers of its controller.", owner.Kind, owner.Name, object.GetName())
}

// conclude makes the result the last line about its model. It is for a state that is no failure, but leaves the later
// steps nothing to decide, such as a model that is stopped or a logger that cannot be read.
func (r Result) conclude() Result {
	r.isConclusion = true
	return r
}

// concludesModel reports whether the model's later steps are omitted from the report.
func (r Result) concludesModel() bool {
	return r.isConclusion || r.Status == notLogged
}

func hasStatus(results []Result, status Status) bool {
	return slices.ContainsFunc(results, func(result Result) bool { return result.Status == status })
}

func hasFailure(results []Result) bool {
	return hasStatus(results, Failure)
}

// Report is the outcome of all steps, and the JSON output of sidenote check.
type Report struct {
	Namespace string `json:"namespace"`
	// Status is Failure, Skipped, Warning or OK: the first of these that any result has. It is Info if all is well but
	// there is no model.
	Status Status `json:"status"`
	// Results are in the order of [Steps], so the first failure is the cause.
	Results []Result `json:"results"`
}

func newReport(s *Snapshot, results []Result) *Report {
	report := &Report{Namespace: s.Namespace, Status: Info, Results: results}
	for i, result := range results {
		if result.Status == Failure || result.Status == Warning {
			results[i].Link = guideURL + "#" + string(result.Step)
		}
	}
	if len(s.Models) > 0 {
		report.Status = OK
	}
	for _, status := range []Status{Failure, Skipped, Warning} {
		if report.Count(status) > 0 {
			report.Status = status
			break
		}
	}
	return report
}

// Err returns the error that gives the command its exit status: a finding if a step has failed, and a plain error if a
// step was skipped for want of a permission or an answer. Otherwise it returns nil.
func (r *Report) Err() error {
	switch {
	case r.Status == Failure:
		return exitstatus.Found(errors.New(r.Summary()))
	case slices.ContainsFunc(r.Results, func(r Result) bool { return r.Status == Skipped && !r.isBeyondLimits }):
		return errors.New(r.Summary())
	default:
		return nil
	}
}

// Count returns the number of results with a status.
func (r *Report) Count(status Status) int {
	count := 0
	for _, result := range r.Results {
		if result.Status == status {
			count++
		}
	}
	return count
}
