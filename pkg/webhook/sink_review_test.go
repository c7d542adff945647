/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apimachinery/pkg/runtime"
	fakekube "k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"knative.dev/pkg/apis"
	kubeclient "knative.dev/pkg/client/injection/kube/client"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
)

func TestReviewSink(t *testing.T) {
	otherBroker := Broker("default, namespace: other")
	withLocalSink := InferenceService(Logger("sink: " + Broker("default")))
	withCrossNamespaceSink := InferenceService(Logger("sink: " + otherBroker))
	withCrossNamespaceDeadLetters := InferenceService(Logger("delivery: {deadLetterSink: " + otherBroker + "}"))
	clusterBinding := new(bindingsv1beta1.ClusterLoggerBinding)
	clusterBinding.Spec.Logger = withCrossNamespaceSink.Spec.Predictor.Logger

	tests := []struct {
		name      string
		policy    config.CrossNamespaceSinks
		oldObject *v1beta1.InferenceService
		object    apis.Validatable
		// accessAllowed and reviewErr are the API server's response to a SubjectAccessReview.
		accessAllowed bool
		reviewErr     error
		// wantErr is a substring of the validation error, or empty if the object is valid.
		wantErr string
	}{{
		name:    "sink access denied",
		policy:  config.CrossNamespaceReview,
		object:  withCrossNamespaceSink,
		wantErr: `user "developer" cannot get Broker other/default`,
	}, {
		name:    "dead letter sink access denied",
		policy:  config.CrossNamespaceReview,
		object:  withCrossNamespaceDeadLetters,
		wantErr: "Broker other/default",
	}, {
		name:    "ClusterLoggerBinding sink access denied",
		policy:  config.CrossNamespaceReview,
		object:  clusterBinding,
		wantErr: "Broker other/default",
	}, {
		name:          "sink access allowed",
		policy:        config.CrossNamespaceReview,
		object:        withCrossNamespaceSink,
		accessAllowed: true,
	}, {
		name:   "sink in the same namespace is not reviewed",
		policy: config.CrossNamespaceReview,
		object: withLocalSink,
	}, {
		name:      "unchanged sink is not reviewed",
		policy:    config.CrossNamespaceReview,
		oldObject: withCrossNamespaceSink,
		object:    withCrossNamespaceSink,
	}, {
		name:   "policy requires no review",
		policy: config.CrossNamespaceAllowed,
		object: withCrossNamespaceSink,
	}, {
		name:          "review request fails",
		policy:        config.CrossNamespaceReview,
		object:        withCrossNamespaceSink,
		accessAllowed: true,
		reviewErr:     errors.New("API server unavailable"),
		wantErr:       "API server unavailable",
	}}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			clusterConfig := config.FromContextOrDefaults(t.Context())
			clusterConfig.Logger.CrossNamespaceSinks = test.policy

			ctx := config.ToContext(t.Context(), clusterConfig)
			ctx = context.WithValue(ctx, kubeclient.Key{}, newAccessReviewClient(t, test.accessAllowed, test.reviewErr))
			ctx = v1beta1.WithSinkReview(apis.AllowDifferentNamespace(ctx), reviewSink)
			ctx = apis.WithUserInfo(ctx, &authenticationv1.UserInfo{
				Username: "developer",
				Groups:   []string{"team"},
				Extra:    map[string]authenticationv1.ExtraValue{"scope": {"x"}},
			})
			if test.oldObject != nil {
				ctx = apis.WithinUpdate(ctx, test.oldObject)
			}

			err := test.object.Validate(ctx).Filter(apis.ErrorLevel)
			switch {
			case test.wantErr == "" && err != nil:
				t.Errorf("got error %v, want none", err)
			case test.wantErr != "" && (err == nil || !strings.Contains(err.Error(), test.wantErr)):
				t.Errorf("got error %v, want one that contains %q", err, test.wantErr)
			}
		})
	}
}

// newAccessReviewClient returns a client that checks the spec of each SubjectAccessReview and responds with the given
// decision and error.
func newAccessReviewClient(t *testing.T, allowed bool, err error) *fakekube.Clientset {
	wantSpec := authorizationv1.SubjectAccessReviewSpec{
		User:   "developer",
		Groups: []string{"team"},
		Extra:  map[string]authorizationv1.ExtraValue{"scope": {"x"}},
		ResourceAttributes: &authorizationv1.ResourceAttributes{
			Verb:      "get",
			Group:     "eventing.knative.dev",
			Version:   "v1",
			Resource:  "brokers",
			Namespace: "other",
			Name:      "default",
		},
	}
	handleReview := func(action clienttesting.Action) (bool, runtime.Object, error) {
		review := action.(clienttesting.CreateAction).GetObject().(*authorizationv1.SubjectAccessReview).DeepCopy()
		if diff := cmp.Diff(wantSpec, review.Spec); diff != "" {
			t.Errorf("unexpected SubjectAccessReview (-want, +got): %s", diff)
		}
		review.Status.Allowed = allowed
		return true, review, err
	}

	client := fakekube.NewClientset()
	client.PrependReactor("create", "subjectaccessreviews", handleReview)
	return client
}
