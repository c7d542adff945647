/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"encoding/json"
	"errors"
	"fmt"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/servicecache"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// This file contains the part of fakeCluster that simulates Knative Serving.

const (
	sidenoteQueueProxyImage = "sidenote-queue-proxy:v1"
	knativeQueueProxyImage  = "knative-queue-proxy:v1"
	// revisionFailureMessage is the condition message that markFailed sets.
	revisionFailureMessage = "no such image"
)

var errConflict = apierrors.NewConflict(servingv1.Resource("services"), "", errors.New("the object has been modified"))

func revisionName(serviceName string, generation int) string {
	return fmt.Sprintf("%s-%05d", serviceName, generation)
}

// setQueueProxyImage configures the queue-proxy image that Knative Serving runs.
func (c *fakeCluster) setQueueProxyImage(image string) {
	c.config.Agent.QueueProxyImage = sidenoteQueueProxyImage
	c.servingConfig.Features.QueueProxyMountPodInfo = servingconfig.Allowed
	c.ctx = knativeconfig.WithQueueProxyImage(c.ctx, image)
}

// createReadyService creates a Knative Service, bypassing Sidenote's webhook, and marks it ready.
func (c *fakeCluster) createReadyService(name string, patches ...string) {
	c.t.Helper()
	c.must(c.admitAndStoreService(NewKnativeService(name, patches...), ""))
	c.markReady(name)
}

// patchService patches a Knative Service, bypassing all webhooks.
func (c *fakeCluster) patchService(name string, patches ...string) {
	c.putService(Patched(c.services[name], patches...))
}

// putService creates or replaces a Knative Service, bypassing all webhooks. A new template counts as a new Revision.
func (c *fakeCluster) putService(service *servingv1.Service) {
	previous := c.services[service.Name]

	c.setResourceVersion(service)
	if previous == nil {
		service.Generation = 1
	} else {
		updateGeneration(previous, service)
	}
	if previous == nil || !equality.Semantic.DeepEqual(previous.Spec.Template, service.Spec.Template) {
		c.revisionCounts[service.Name]++
		template := service.Spec.Template.DeepCopy()
		template.Name = revisionName(service.Name, c.revisionCounts[service.Name])
		c.revisions[template.Name] = &servingv1.Revision{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	}
	c.services[service.Name] = service
	if c.isServiceCacheFrozen {
		return
	}

	cachedService, err := servicecache.Trim(service.DeepCopy())
	c.must(err)
	c.must(c.listers.Indexer(service).Update(cachedService))
}

// admitAndStoreService runs Knative Serving's defaulting, Sidenote's webhook and Serving's validation on a Knative
// Service, and stores it. An empty user bypasses Sidenote's webhook.
func (c *fakeCluster) admitAndStoreService(service *servingv1.Service, user string) error {
	previous := c.services[service.Name]

	ctx := apis.WithinCreate(c.ctx)
	switch {
	case previous == nil:
		service.UID = types.UID(service.Name)
	case previous.ResourceVersion != service.ResourceVersion:
		return errConflict
	default:
		ctx = apis.WithinUpdate(c.ctx, previous)
	}

	service.SetDefaults(ctx)
	if user != "" {
		if err := c.mutateService(previous, service, user); err != nil {
			return err
		}
	}
	if errs := service.Validate(ctx).Filter(apis.ErrorLevel); errs != nil {
		return apierrors.NewBadRequest(errs.Error())
	}
	if !equality.Semantic.DeepEqual(previous, service) {
		c.putService(service)
	}
	return nil
}

// mutateService passes an update of a Knative Service through Sidenote's webhook.
func (c *fakeCluster) mutateService(previous, service *servingv1.Service, user string) error {
	request := &admissionv1.AdmissionRequest{Operation: admissionv1.Update, Name: service.Name}
	request.UserInfo.Username = user
	request.OldObject.Raw, _ = json.Marshal(previous) // API types always marshal.
	request.Object.Raw, _ = json.Marshal(service)
	result, err := c.admit(request)
	if err != nil {
		return err
	}
	*service = servingv1.Service{}
	return json.Unmarshal(result, service)
}

// handleServiceAction is the reactor for get, create, update and patch requests for Knative Services.
func (c *fakeCluster) handleServiceAction(action clienttesting.Action) (bool, runtime.Object, error) {
	if action.GetVerb() == "get" {
		return true, c.services[action.(clienttesting.GetAction).GetName()].DeepCopy(), nil
	}

	if patch, isPatch := action.(clienttesting.PatchAction); isPatch {
		if err := c.refusals[patch.GetName()]; err != nil {
			return true, nil, err
		}
		c.writes = append(c.writes, "update "+patch.GetName())
		if c.serviceWriteErr != nil {
			return true, nil, c.serviceWriteErr
		}
		service := Patched(c.services[patch.GetName()], string(patch.GetPatch()))
		return true, service, c.admitAndStoreService(service, controllerUser)
	}

	// A create action also implements UpdateAction.
	service := action.(clienttesting.UpdateAction).GetObject().(*servingv1.Service).DeepCopy()
	c.writes = append(c.writes, action.GetVerb()+" "+service.Name)
	if c.serviceWriteErr != nil {
		return true, nil, c.serviceWriteErr
	}
	// The webhook's configuration skips the Knative Services of an InferenceService.
	return true, service, c.admitAndStoreService(service, "")
}

// handleRevisionGet is the reactor for reading a Revision.
func (c *fakeCluster) handleRevisionGet(action clienttesting.Action) (bool, runtime.Object, error) {
	revision, exists := c.revisions[action.(clienttesting.GetAction).GetName()]
	return exists, revision, nil
}

// markReady updates the status of each Knative Service as if its latest Revision had become ready.
func (c *fakeCluster) markReady(serviceNames ...string) {
	for _, name := range serviceNames {
		c.setServiceStatus(name, corev1.ConditionTrue, "")
	}
}

// markFailed updates the status of each Knative Service as if its latest Revision had failed.
func (c *fakeCluster) markFailed(serviceNames ...string) {
	for _, name := range serviceNames {
		c.setServiceStatus(name, corev1.ConditionFalse, revisionFailureMessage)
	}
}

func (c *fakeCluster) setServiceStatus(name string, readyStatus corev1.ConditionStatus, message string) {
	service := c.services[name].DeepCopy()
	status := &service.Status

	status.ObservedGeneration = service.Generation
	status.LatestCreatedRevisionName = revisionName(name, c.revisionCounts[name])
	if readyStatus == corev1.ConditionTrue {
		status.LatestReadyRevisionName = status.LatestCreatedRevisionName
	}
	status.Conditions = duckv1.Conditions{
		{Type: apis.ConditionReady, Status: readyStatus, Message: message},
		{Type: servingv1.ServiceConditionConfigurationsReady, Status: readyStatus, Message: message},
	}
	status.URL = apis.HTTP(name + ".example.com")
	status.Address = &duckv1.Addressable{URL: apis.HTTP(name + ".models.svc.cluster.local")}

	status.Traffic = service.Spec.DeepCopy().Traffic
	for i, target := range status.Traffic {
		if target.RevisionName == "" {
			status.Traffic[i].RevisionName = status.LatestReadyRevisionName
		}
	}
	c.putService(service)
}
