/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"cmp"
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/binding"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// follower is a Knative Service that a binding selects.
type follower struct {
	service *servingv1.Service
	bound   *binding.Match
	// agent is that of its next template.
	agent *sidecar.Agent
}

// rollout says how far the selected Knative Services follow, and which get a Revision.
type rollout struct {
	isNow  bool
	states []v1alpha1.SubjectStatus
	// first are new ones: nobody waits for the owner's next change of these, or for other Knative Services.
	first []*follower
	// replaced have got the agent so, and don't serve yet.
	replaced []*servingv1.Service
	// pending are the others that can get the agent now, and newRevisions their names.
	pending      []*follower
	newRevisions []string
	// starting is the number of those that a rollout has changed and that aren't ready yet, and done that of those that
	// serve with the agent.
	starting, done int
	// failed is the name of one that didn't become ready, or empty.
	failed string
}

// decide says what becomes of each follower. It does no I/O. The context carries Serving's configuration and ours.
func decide(ctx context.Context, s subjects, followers []*follower, now time.Time, problems v1beta1.Problems) *rollout {
	r := &rollout{isNow: s.spec.Rollout == v1alpha1.RolloutNow}
	var pending []int
	for _, f := range followers {
		state := v1alpha1.SubjectStatus{Name: f.service.Name}
		if s.meta.Namespace == "" {
			state.Namespace = f.service.Namespace
		}
		// Helm and Argo CD create a Knative Service some seconds before its binding.
		isNew := f.service.Status.LatestReadyRevisionName == "" && now.Sub(f.service.CreationTimestamp.Time) < time.Minute
		canStart := false
		if f.bound.Binding.UID == s.meta.UID {
			state.State, state.Message, canStart = f.state(ctx, isNew, problems)
		} else {
			state.State, state.Message = v1alpha1.SubjectNotBound, overruled(f.bound.Binding, s.meta)
		}
		switch isRolledOut := sidecar.IsRolledOut(f.service, s.meta.UID); {
		case canStart && isNew:
			r.first = append(r.first, f)
		case canStart:
			r.pending, pending = append(r.pending, f), append(pending, len(r.states))
			r.newRevisions = append(r.newRevisions, state.FullName())
		case isRolledOut && f.service.Status.LatestReadyRevisionName == "":
			r.replaced = append(r.replaced, f.service)
		case isRolledOut && r.isStarting(f.service) && r.isNow:
			state.State = v1alpha1.SubjectRollingOut
		case state.State == v1alpha1.SubjectBound:
			r.done++
		}
		r.states = append(r.states, state)
	}
	if r.isNow {
		message := fmt.Sprintf("the rollout adds the agent soon, to %d Knative Services at a time", r.atATime())
		if r.failed != "" {
			message = fmt.Sprintf("the rollout has stopped, because %s didn't become ready with the agent: repair it", r.failed)
		}
		for _, i := range pending {
			r.states[i].State, r.states[i].Message = v1alpha1.SubjectRollingOut, message
		}
	}
	return r
}

// due returns those that get the agent now.
func (r *rollout) due() []*follower {
	if !r.isNow || r.failed != "" {
		return r.first
	}
	return append(r.first, r.pending[:min(len(r.pending), max(0, r.atATime()-r.starting))]...)
}

// atATime returns how many Knative Services may start with the agent at the same time. A bad change breaks three. While
// all goes well there are more, so that ten thousand take hours, not days. Each needs room for a second pod meanwhile.
func (r *rollout) atATime() int { return min(max(3, r.done/10), 100) }

// isStarting counts a Knative Service that the rollout changed, and reports whether its Revision has yet to become
// ready. What fails later has another cause.
func (r *rollout) isStarting(service *servingv1.Service) bool {
	if latest := sidecar.LatestRevision(service); latest != "" && latest == service.Status.LatestReadyRevisionName {
		return false
	}
	r.starting++
	if service.Status.GetCondition(servingv1.ServiceConditionReady).IsFalse() {
		r.failed = service.Namespace + "/" + service.Name
	}
	return true
}

// state says how far a Knative Service follows the binding, and whether it can get the agent now.
func (f *follower) state(ctx context.Context, isNew bool, problems v1beta1.Problems) (state v1alpha1.SubjectState, message string, canStart bool) {
	cluster, ctx := config.FromContext(ctx), servingContext(ctx, f.service)
	template, name := &f.service.Spec.Template, f.service.Name
	f.agent = f.bound.DesiredAgent(ctx, cluster)
	problems.AddResolved(name+": ", f.agent.Problems)
	if f.bound.IsOwnSink(f.service) {
		return v1alpha1.SubjectNotBound, "the sink " + v1beta1.SinkLoopMessage, false
	}
	if letters := f.bound.DeadLetterSink; letters != nil && sidecar.URLTargetsService(letters.URL, name, f.service.Namespace, f.service.Status.URL) {
		problems.Add(v1beta1.LoggerValid, "SinkIsSelf", name+": the dead letter sink "+v1beta1.SinkLoopMessage)
	}
	record := sidecar.GetInjectionRecord(template)
	if record != nil && record.Agent != nil && record.Agent.SameUserOptions(&f.agent.ContainerOptions) {
		sidecar.ReportProblems(name, template, f.agent, problems)
		place, err := sidecar.DescribePlacement(template, f.agent)
		if err != nil {
			return v1alpha1.SubjectNotBound, err.Error(), false
		}
		state, message = progress(f.service)
		return state, cmp.Or(message, place), false
	}
	owner := sidecar.Remove(ctx, nil, template)
	if record != nil && record.Agent != nil {
		// The cache has no more of the template.
		owner = &record.Template
	}
	if template.Name != "" {
		return v1alpha1.SubjectWaiting, fmt.Sprintf("spec.template.metadata.name is %q, and Knative Serving refuses a changed template with the same name: set a new name, or remove it", template.Name), false
	}
	err := sidecar.CheckInjectable(ctx, owner, f.agent)
	if err == nil {
		err = sidecar.CheckRevertLoop(f.service, sidecar.Inject(owner, f.agent), f.bound.Binding.UID)
	}
	if err != nil {
		return v1alpha1.SubjectNotBound, err.Error(), false
	}
	gets := "it gets the agent"
	if sidecar.HasAgent(template) {
		gets = "it gets an agent with the new resources or spool"
	}
	later := gets + " with the next change of its template"
	switch {
	case !sidecar.RoutesToLatest(f.service):
		return v1alpha1.SubjectWaiting, "spec.traffic sends no traffic to the latest Revision: " + later, false
	case isNew:
		return v1alpha1.SubjectRollingOut, gets + " now, because it doesn't serve yet", true
	case !f.service.IsReady():
		return v1alpha1.SubjectWaiting, "it isn't ready: repair it; " + later, false
	case binding.IsOwnedByKServe(f.service):
		later += "; KServe treats a Revision of rollout: Now as a rollout of its own, so a later rollback returns to the same model"
	}
	return v1alpha1.SubjectWaiting, later + "; to create a Revision now, set rollout: Now in the binding", true
}

// progress says whether a Knative Service whose template has the agent serves with it.
func progress(service *servingv1.Service) (state v1alpha1.SubjectState, message string) {
	latest := sidecar.LatestRevision(service)
	if latest == "" || latest != service.Status.LatestReadyRevisionName {
		message = "its latest Revision isn't ready"
		if ready := service.Status.GetCondition(servingv1.ServiceConditionReady); ready != nil && ready.Message != "" {
			message += ": " + ready.Message
		}
		return v1alpha1.SubjectWaiting, message
	}
	for _, target := range service.Status.Traffic {
		if target.RevisionName != latest && target.Percent != nil && *target.Percent > 0 {
			return v1alpha1.SubjectWaiting, fmt.Sprintf("%d%% of its traffic goes to the Revision %s, which may not have the agent: send all traffic to the latest Revision", *target.Percent, target.RevisionName)
		}
	}
	return v1alpha1.SubjectBound, ""
}

// overruled says which binding comes before another one that selects the same Knative Service.
func overruled(by, other metav1.ObjectMeta) string {
	switch {
	case by.Namespace != "":
		return fmt.Sprintf("the settings of the older LoggerBinding %q hold: change spec.subject of one of them", by.Name)
	case other.Namespace != "":
		return fmt.Sprintf("the settings of the ClusterLoggerBinding %q hold, which comes first: to receive its events, add a Trigger to the Broker that it sends them to", by.Name)
	default:
		return fmt.Sprintf("the older ClusterLoggerBinding %q takes precedence, but payload: None of either holds: change the selectors of one of them", by.Name)
	}
}

// servingContext returns a context in which Serving defaults and validates the template of a Knative Service.
func servingContext(ctx context.Context, service *servingv1.Service) context.Context {
	return apis.WithinParent(servingconfig.ToContext(ctx, servingconfig.FromContextOrDefaults(ctx)), service.ObjectMeta)
}
