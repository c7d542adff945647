/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// A rollout starts slowly, so that a bad change breaks only a few Knative Services. It speeds up as updates succeed, so
// that 10,000 Services take hours instead of days. The upper limit exists because each Service needs capacity for a
// second pod while it is updated.
const (
	minConcurrentUpdates = 3
	maxConcurrentUpdates = 100
	// boundServicesPerUpdate sets how fast a rollout speeds up. It may run one concurrent update for every 10 Knative
	// Services that already serve with the sidecar.
	boundServicesPerUpdate = 10
)

// rolloutPlan holds the status of each Knative Service that a binding selects, and determines which ones are updated
// next. Each update creates a Revision.
type rolloutPlan struct {
	// isEnabled is true if the binding has rollout: Now or Always.
	isEnabled bool
	// subjects, results and statuses are parallel.
	subjects []*subject
	results  []evaluation
	statuses []bindingsv1beta1.SubjectStatus

	// newSubjects are the Knative Services that were just created and are not serving yet. They are injected at once.
	newSubjects []*subject
	// pending are the Knative Services, apart from newSubjects, into which a rollout could inject the agent now.
	pending []pendingSubject
	// injectedBeforeServing are the Knative Services that the controller injected and that have no ready Revision yet.
	injectedBeforeServing []*servingv1.Service

	// inProgressCount is the number of Knative Services that the rollout has updated and that are not ready yet.
	inProgressCount int
	// boundCount is the number of Knative Services that serve with the agent.
	boundCount int
	// failedService is the namespace/name of a Knative Service that failed to become ready after its update, or "" if
	// there is none. A failure halts the rollout.
	failedService string
	// unlogged counts the Knative Services that the binding should log and does not, by the reason.
	unlogged map[string]int64
	// failures holds the failed writes by the name of their subject.
	failures map[string]failedWrite
	// restrictions explains what other bindings add for the subjects that the binding governs. isBanned is true if that
	// includes "payload: None".
	restrictions sets.Set[string]
	isBanned     bool
}

// pendingSubject is a subject that is waiting for a rollout.
type pendingSubject struct {
	subject *subject
	// statusIndex is the subject's index in rolloutPlan.statuses.
	statusIndex int
}

// planRollout evaluates every subject of a binding. It does no I/O. ctx must carry the configuration of Knative Serving
// and of Sidenote.
func planRollout(ctx context.Context, b bindingView, subjects []*subject, now time.Time) *rolloutPlan {
	plan := &rolloutPlan{
		isEnabled:    b.Spec.Rollout == bindingsv1beta1.RolloutNow || b.Spec.Rollout == bindingsv1beta1.RolloutAlways,
		subjects:     subjects,
		unlogged:     make(map[string]int64),
		failures:     make(map[string]failedWrite),
		restrictions: sets.New[string](),
	}
	for _, s := range subjects {
		plan.results = append(plan.results, plan.addSubject(ctx, b, s, now))
	}
	if plan.isEnabled {
		plan.markPendingRollingOut()
	}
	return plan
}

// completeStatuses adds the problems of each subject to its status and to problems. It must be called after the
// subjects have been written, because their statuses quote a refusal.
func (p *rolloutPlan) completeStatuses(b bindingView, problems v1beta1.Problems) {
	for i, s := range p.subjects {
		status := &p.statuses[i]
		problem := p.results[i].problem
		if s.failure.err != nil {
			p.failures[status.FullName()] = s.failure
		}
		if isRefusal(s.failure.err) {
			refused := notBound("WriteRefused", explainRefusal(s.failure.err))
			status.State, status.Message, problem = refused.state, refused.message, refused.problem
		} else if apierrors.IsConflict(s.failure.err) {
			// No alert counts conflicts, so one that lasts must show here.
			status.Message += "; the latest attempt will be repeated: " + s.failure.err.Error()
		}

		isRollingOut := status.State == bindingsv1beta1.SubjectRollingOut && p.failedService == ""
		if s.isGovernedBy(b) && (!isRollingOut || s.match.SinkRefused) {
			if reason := s.unloggedReason(status.State); reason != "" {
				p.unlogged[reason]++
			}
		}
		if s.match == nil && !b.Spec.OnlyRestricts() {
			p.unlogged["inference_service"]++
		}

		// Report NotBound while an agent cannot apply the binding, even during a rollout. That agent may still run with
		// its old settings, and send data that the binding now forbids.
		if mismatch := p.results[i].mismatch; mismatch != nil {
			status.State = bindingsv1beta1.SubjectNotBound
			problem = v1beta1.Problem{Reason: mismatch.Reason, Err: mismatch.Err.AndThen(status.Message)}
			status.Message = problem.Err.Error()
		}
		if status.State == bindingsv1beta1.SubjectNotBound {
			s.problems.Add(bindingsv1beta1.SubjectsBound, problem.Reason, problem.Err)
		}

		if s.isGovernedBy(b) {
			p.addRestrictions(status, s.match)
		}

		problems.Merge(status.FullName()+": ", s.problems)
		s.problems.Merge("", s.sinkProblems)
		status.Problems = s.problems.Statuses()
	}
}

// addRestrictions records the restrictions that other bindings add for a subject, and those that its binding overrules.
func (p *rolloutPlan) addRestrictions(status *bindingsv1beta1.SubjectStatus, match *binding.Match) {
	addMessage := func(message string) {
		if status.Message != "" {
			status.Message += "; "
		}
		status.Message += message
	}

	for _, other := range match.Decision.Selected {
		if other.Is(*match.Decision.Winner) {
			continue
		}
		for _, restriction := range match.Restrictions.From(other.String()) {
			effect := "values are replaced"
			if restriction.Value.OmitsBodies {
				effect, p.isBanned = "bodies are omitted", true
			} else if len(restriction.Value.OptOutHeaders) > 0 {
				effect = "callers can opt out"
			}
			explanation := effect + " because of " + restriction.String()
			status.Restrictions = append(status.Restrictions, restriction.String())
			addMessage(explanation)
			if match.Amendments.IsLoggerClusterScoped && !other.IsClusterScoped() {
				// An auditor needs to know which services a team restricts.
				explanation = status.FullName() + ": " + explanation
			}
			p.restrictions.Insert(explanation)
		}
	}
	for _, restriction := range match.Decision.Overruled {
		addMessage("this binding overrides " + restriction.String())
	}
}

// addSubject evaluates one subject, appends its status and assigns it to a stage of the rollout.
func (p *rolloutPlan) addSubject(ctx context.Context, b bindingView, s *subject, now time.Time) evaluation {
	service := s.service
	isNew := isNewService(service, now)

	var result evaluation
	if s.isGovernedBy(b) {
		result = s.evaluate(ctx, b.Spec.Rollout, isNew)
	} else {
		result = s.explainNotGoverned(ctx, b)
	}

	status := s.newStatus(b, result)

	injectedByController := s.match != nil && sidecar.WasInjectedByController(service, b.UID)
	switch {
	case result.canInject && isNew:
		p.newSubjects = append(p.newSubjects, s)

	case result.canInject:
		p.pending = append(p.pending, pendingSubject{subject: s, statusIndex: len(p.statuses)})

	case injectedByController && service.Status.LatestReadyRevisionName == "":
		p.injectedBeforeServing = append(p.injectedBeforeServing, service)

	// Once the updated Revision has been ready, a later failure is not attributed to the rollout.
	case injectedByController && !hasLatestRevisionBeenReady(service):
		p.inProgressCount++
		if service.Status.GetCondition(servingv1.ServiceConditionReady).IsFalse() {
			p.failedService = service.Namespace + "/" + service.Name
		}
		if p.isEnabled {
			status.State = bindingsv1beta1.SubjectRollingOut
		}

	case status.State == bindingsv1beta1.SubjectBound:
		p.boundCount++
	}
	p.statuses = append(p.statuses, status)
	return result
}

// markPendingRollingOut sets the state of the pending subjects to RollingOut, with a message that reports whether the
// rollout is running or halted.
func (p *rolloutPlan) markPendingRollingOut() {
	message := fmt.Sprintf("queued for the rollout, which updates %d Knative Services at a time", p.concurrency())
	if p.failedService != "" {
		message = fmt.Sprintf("the rollout is halted because %s did not become ready with the sidecar: "+
			"fix that Knative Service to resume", p.failedService)
	}

	for _, pending := range p.pending {
		status := &p.statuses[pending.statusIndex]
		status.State = bindingsv1beta1.SubjectRollingOut
		status.Message = message
	}
}

// recallFailures restores the failures of the previous reconcile. A subject keeps its failure until its next attempt,
// which may have to wait for a slot.
func (p *rolloutPlan) recallFailures(failures map[string]failedWrite) {
	for _, pending := range p.pending {
		pending.subject.failure = failures[p.statuses[pending.statusIndex].FullName()]
	}
}

// pendingNames returns the names of the Knative Services for which the rollout creates a Revision.
func (p *rolloutPlan) pendingNames() []string {
	var names []string
	for _, pending := range p.pending {
		names = append(names, p.statuses[pending.statusIndex].FullName())
	}
	return names
}

// nextBatch returns the pending subjects that the rollout may try in this reconcile, and how many it may update.
// Those without a failure come first, and then the oldest failure, so each gets its turn however many are refused.
func (p *rolloutPlan) nextBatch() (candidates []*subject, freeSlots int) {
	if !p.isEnabled || p.failedService != "" {
		return nil, 0
	}
	for _, pending := range p.pending {
		candidates = append(candidates, pending.subject)
	}
	slices.SortStableFunc(candidates, func(a, b *subject) int {
		return cmp.Compare(a.failure.sequence, b.failure.sequence)
	})
	return candidates[:min(len(candidates), maxConcurrentUpdates)], p.concurrency() - p.inProgressCount
}

// concurrency returns how many updates may be in progress at the same time.
func (p *rolloutPlan) concurrency() int {
	return min(max(minConcurrentUpdates, p.boundCount/boundServicesPerUpdate), maxConcurrentUpdates)
}
