/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"knative.dev/pkg/apis"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/revisioncache"
)

// maxNewServiceAge is how long a Knative Service without a ready Revision counts as new. Helm and Argo CD create a
// Knative Service a few seconds before its binding.
const maxNewServiceAge = time.Minute

// subject is a Knative Service that a binding selects.
type subject struct {
	service *servingv1.Service
	// match is the binding that takes precedence for the Knative Service. It might differ from the one being
	// reconciled. It is nil if the Knative Service names one of Sidenote's InferenceServices as its controller.
	match *binding.Match
	// olderRevisions are the Revisions of earlier templates that still receive traffic or are reachable by a tag.
	olderRevisions []revisioncache.Revision
	// desiredAgent is the agent to inject into the next template. It is set by evaluate.
	desiredAgent *sidecar.Agent
	problems     v1beta1.Problems
	// sinkProblems are the errors from resolving the sinks of this namespace. They are separate from problems, because
	// resolveSinks has already added them to the binding's conditions, which would otherwise repeat them per subject.
	sinkProblems v1beta1.Problems
	// failure is the latest attempt to inject the sidecar if that attempt has failed, and otherwise the zero value.
	failure failedWrite
}

// failedWrite is an attempt to inject the sidecar that has failed.
type failedWrite struct {
	// sequence orders the failures. It starts at 1.
	sequence uint64
	err      error
}

// isGovernedBy reports whether b is the binding that takes precedence for the subject.
func (s *subject) isGovernedBy(b bindingView) bool {
	return s.match != nil && s.match.BindingUID == b.UID
}

// evaluation is the state of a subject with respect to a binding.
type evaluation struct {
	state   bindingsv1beta1.SubjectState
	message string
	// problem is the cause of the state NotBound.
	problem v1beta1.Problem
	// canInject is true if the template needs the desired agent and the controller could inject it now.
	canInject bool
	// mismatch says why a deployed agent cannot apply the binding, or is nil. If it is set, state and message describe
	// the progress of replacing that agent.
	mismatch *v1beta1.Problem
}

// newStatus returns the subject's entry in the status of b, without its problems.
func (s *subject) newStatus(b bindingView, result evaluation) bindingsv1beta1.SubjectStatus {
	status := bindingsv1beta1.SubjectStatus{Name: s.service.Name, State: result.state, Message: result.message}
	if b.IsClusterScoped() {
		status.Namespace = s.service.Namespace
	}
	return status
}

func notBound(reason string, err error) evaluation {
	problem := v1beta1.Problem{Reason: reason, Err: fixable.From(err)}
	return evaluation{state: bindingsv1beta1.SubjectNotBound, problem: problem, message: err.Error()}
}

func waiting(message string) evaluation {
	return evaluation{state: bindingsv1beta1.SubjectWaiting, message: message}
}

// evaluate computes the subject's desired agent and compares it with the current template and the older Revisions. It
// adds anything wrong with the logger to s.problems.
func (s *subject) evaluate(ctx context.Context, rollout bindingsv1beta1.Rollout, isNew bool) evaluation {
	service := s.service
	ctx = withServingContext(ctx, service)

	s.desiredAgent = s.match.DesiredAgent(ctx, config.FromContext(ctx))
	s.problems.AddLoggerProblems(s.desiredAgent.Problems)

	if s.match.IsOwnSink(service) {
		return notBound("SinkIsSelf", v1beta1.SinkLoopError("the sink"))
	}
	if s.match.DeadLetterSink != nil && targetsService(s.match.DeadLetterSink.URL, service) {
		s.problems.Add(v1beta1.LoggerValid, "SinkIsSelf", v1beta1.SinkLoopError("the dead letter sink"))
	}

	for _, revision := range s.olderRevisions {
		revision.ReportMetadata(&s.desiredAgent.Settings, s.problems)
		revision.ReportOutdated(s.desiredAgent, s.problems)
	}

	result := s.evaluateTemplate(ctx, rollout, isNew)
	hasRemedy := result.canInject || selection.IsOwnedByKServe(service)
	isReplaceable := hasRemedy && result.mismatch != nil
	if result.state == bindingsv1beta1.SubjectNotBound || isReplaceable {
		return result
	}
	return s.withOlderMismatch(result)
}

// withOlderMismatch looks for an older Revision whose sidecar cannot apply the binding. It returns result with the
// first such mismatch recorded, or unchanged if there is none.
func (s *subject) withOlderMismatch(result evaluation) evaluation {
	for _, revision := range s.olderRevisions {
		mismatch := revision.FindMismatch(s.desiredAgent)
		if mismatch == nil {
			continue
		}
		result.mismatch = mismatch
		// The user must act only if spec.traffic names the older Revision. Otherwise its traffic moves to the latest
		// Revision once that is ready.
		if revision.IsPinned {
			result.message = "spec.traffic specifies the old Revision, so " + revision.Remedy()
		}
		break
	}
	return result
}

// evaluateTemplate compares the agent in the current template with the desired agent.
func (s *subject) evaluateTemplate(ctx context.Context, rollout bindingsv1beta1.Rollout, isNew bool) evaluation {
	template := &s.service.Spec.Template
	record := sidecar.GetInjectionRecord(template)
	if record == nil || record.Agent == nil {
		return s.evaluateInjection(ctx, sidecar.ExtractUserTemplate(ctx, nil, template), isNew)
	}
	if sidecar.HasForeignAgent(template, s.service) {
		return notBound("NoAgent", fixable.Errorf("the template's sidecar belongs to another service and logs nothing").
			WithRemedy("create a new Revision"))
	}
	sidecar.ReportProblems(s.service, s.desiredAgent, s.problems)

	// Take the user's template from the injection record, because the informer cache drops the spec of a template that
	// has the sidecar.
	mismatch := sidecar.FindMismatch(sidecar.DescribeTemplate(s.service), record.Agent, s.desiredAgent)
	hasSameOptions := record.Agent.SameUserOptions(&s.desiredAgent.ContainerOptions)
	upgrades := rollout == bindingsv1beta1.RolloutAlways
	switch {
	case mismatch != nil && mismatch.Reason == v1beta1.ReasonKeyMissing && hasSameOptions && !upgrades:
		// An upgrade of Sidenote causes this, and must not restart the models of a binding with rollout: Now.
		return notBound(mismatch.Reason, fixable.Error{
			Message: mismatch.Err.Message,
			Remedy:  cmp.Or(selection.KServeRemedy(s.service), "create a new Revision, or set rollout: Always in the binding"),
		})
	case mismatch != nil:
		return s.evaluateMismatch(ctx, &record.Template, mismatch)
	case !hasSameOptions:
		return s.evaluateInjection(ctx, &record.Template, isNew)
	case upgrades:
		return s.evaluateUpgrade(ctx, record)
	}
	return s.evaluateServing()
}

// evaluateUpgrade handles a subject under rollout: Always whose template needs no other update than a current image.
// An outdated sidecar still logs, so a subject that the rollout must skip is Waiting, whatever the obstacle.
func (s *subject) evaluateUpgrade(ctx context.Context, record *sidecar.InjectionRecord) evaluation {
	const skipped = "the rollout skips the outdated sidecar: "
	if s.desiredAgent.ReplacesImage(record.Agent) {
		result := s.evaluateInjection(ctx, &record.Template, false)
		if !result.canInject {
			return waiting(skipped + result.message)
		}
		return result
	}

	result := s.evaluateServing()
	if result.state != bindingsv1beta1.SubjectBound {
		return result
	}
	if s.desiredAgent.IsOutdated(record.Agent) {
		err := fixable.Error{Message: "it runs in queue-proxy", Remedy: s.desiredAgent.QueueProxyRemedy()}
		return waiting(skipped + err.Error())
	}
	for _, revision := range s.olderRevisions {
		if err := revision.CheckImage(s.desiredAgent); err != nil {
			return waiting(err.Error())
		}
	}
	return result
}

// evaluateMismatch handles a subject whose template has an agent that cannot apply the binding.
func (s *subject) evaluateMismatch(
	ctx context.Context, userTemplate *sidecar.Template, mismatch *v1beta1.Problem,
) evaluation {
	wouldReplacementHelp := sidecar.FindMismatch("", &s.desiredAgent.ContainerOptions, s.desiredAgent) == nil
	if !wouldReplacementHelp {
		return notBound(mismatch.Reason, mismatch.Err)
	}
	// Treat the Service as not new, so that only a rollout makes the controller replace the agent.
	result := s.evaluateInjection(ctx, userTemplate, false)
	result.mismatch = mismatch
	return result
}

// evaluateServing handles a subject whose template needs no update. The subject is bound once all its traffic goes to
// Revisions with the agent.
func (s *subject) evaluateServing() evaluation {
	service := s.service

	placement, err := sidecar.DescribePlacement(&service.Spec.Template, s.desiredAgent)
	if err != nil {
		return notBound("NoAgent", err)
	}

	if !hasLatestRevisionBeenReady(service) {
		message := "the latest Revision is not ready"
		if ready := service.Status.GetCondition(servingv1.ServiceConditionReady); ready != nil && ready.Message != "" {
			message += ": " + ready.Message
		}
		return waiting(message)
	}

	for _, revision := range s.olderRevisions {
		if err := revision.CheckLogged(s.desiredAgent); err != nil {
			return waiting(err.Error())
		}
	}
	return evaluation{state: bindingsv1beta1.SubjectBound, message: placement}
}

// evaluateInjection handles a subject whose template has no agent, or an agent that must be replaced. It
// determines whether the desired agent can be injected into userTemplate, and when.
func (s *subject) evaluateInjection(ctx context.Context, userTemplate *sidecar.Template, isNew bool) evaluation {
	service := s.service

	if err := sidecar.CheckFieldManagers(service.ManagedFields, s.desiredAgent); err != nil {
		return notBound("NoAgent", err)
	}
	if revisionName := service.Spec.Template.Name; revisionName != "" {
		return waiting(fixable.Errorf("spec.template.metadata.name is %q, and Knative Serving rejects a template change "+
			"that keeps the same name", revisionName).WithRemedy("change or remove the name, and deploy by digest").Error())
	}
	if err := sidecar.CheckInjectable(ctx, userTemplate, s.desiredAgent); err != nil {
		return notBound("NoAgent", err)
	}
	injectedTemplate := sidecar.Inject(userTemplate, s.desiredAgent)
	if err := sidecar.CheckRevertLoop(service, injectedTemplate, s.match.BindingUID); err != nil {
		return notBound("NoAgent", err)
	}

	action := "the sidecar will be injected"
	if sidecar.HasAgent(&service.Spec.Template) {
		action = "the sidecar will be replaced"
	}
	onNextChange := action + " on the next template change"
	kserveRemedy := selection.KServeRemedy(service)
	if kserveRemedy != "" {
		onNextChange += "; to create a Revision now, " + kserveRemedy
	}

	switch {
	case !sidecar.RoutesToLatest(service):
		return waiting("spec.traffic routes no traffic to the latest Revision: " + onNextChange)
	case s.desiredAgent.RootErr != nil && s.desiredAgent.SettingsRoot == "":
		// Do not inject without a root key: the agent would reject all settings until another Revision replaced it.
		return waiting(fmt.Sprintf("no Revision is created without a root key: %v", s.desiredAgent.RootErr))
	case kserveRemedy != "":
		// The controller never writes a Knative Service that KServe owns. KServeRemedy explains why.
		return waiting(onNextChange)
	case isNew:
		message := action + " immediately, because the Knative Service is not serving yet"
		return evaluation{state: bindingsv1beta1.SubjectRollingOut, message: message, canInject: true}
	case !service.IsReady() && !s.hasFailedWithOtherImage():
		return waiting("the Knative Service is not ready: fix it first; " + onNextChange)
	}

	message := onNextChange + "; to create a Revision now, set rollout: Now in the binding"
	return evaluation{state: bindingsv1beta1.SubjectWaiting, message: message, canInject: true}
}

// hasFailedWithOtherImage reports whether the latest Revision is a failed one that a rollout created with another image
// than the desired agent's. An administrator who corrects a wrong image thus also repairs the services that got it.
func (s *subject) hasFailedWithOtherImage() bool {
	service := s.service
	if !service.IsFailed() || hasLatestRevisionBeenReady(service) {
		return false
	}
	record := sidecar.GetInjectionRecord(&service.Spec.Template)
	return record != nil && s.desiredAgent.ReplacesImage(record.Agent) &&
		sidecar.WasInjectedByController(service, s.match.BindingUID)
}

// explainRefusal quotes an error of the API server in one line. Kyverno's errors span several.
func explainRefusal(refusal error) error {
	return fixable.Errorf("the API server rejects the sidecar: %s", strings.Join(strings.Fields(refusal.Error()), " ")).
		WithRemedy("meet the policy with the logger's resources or the ConfigMap config-agent, or exempt the container %s",
			v1beta1.AgentContainerName)
}

// isNewService reports whether a Knative Service was just created and is not serving yet.
func isNewService(service *servingv1.Service, now time.Time) bool {
	age := now.Sub(service.CreationTimestamp.Time)
	return service.Status.LatestReadyRevisionName == "" && age < maxNewServiceAge
}

// hasLatestRevisionBeenReady reports whether the Revision of the current template has become ready. That Revision might
// have failed since.
func hasLatestRevisionBeenReady(service *servingv1.Service) bool {
	latestRevision := sidecar.LatestRevision(service)
	return latestRevision != "" && latestRevision == service.Status.LatestReadyRevisionName
}

// withServingContext returns a context in which Knative Serving can default and validate the template of service.
func withServingContext(ctx context.Context, service *servingv1.Service) context.Context {
	ctx = servingconfig.ToContext(ctx, servingconfig.FromContextOrDefaults(ctx))
	return apis.WithinParent(ctx, service.ObjectMeta)
}

// templateAgent returns the agent in the template of a Knative Service, or nil if it has none of its own.
func templateAgent(service *servingv1.Service) *sidecar.ContainerOptions {
	record := sidecar.GetInjectionRecord(&service.Spec.Template)
	if record == nil || sidecar.HasForeignAgent(&service.Spec.Template, service) {
		return nil
	}
	return record.Agent
}
