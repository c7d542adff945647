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

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	. "github.com/sidenote-dev/sidenote/pkg/testing/fixture"
)

func TestTheUserOfARequestMayGetEachSink(t *testing.T) {
	foreign, own := InferenceService(Logger("sink: "+Broker("default, namespace: a"))), InferenceService(Logger("sink: "+Broker("default")))
	deadLetters := InferenceService(Logger("delivery: {deadLetterSink: " + Broker("default, namespace: a") + "}"))
	binding := &v1alpha1.ClusterLoggerBinding{Spec: v1alpha1.ClusterLoggerBindingSpec{Binding: v1alpha1.Binding{Logger: foreign.Spec.Predictor.Logger}}}
	for what, test := range map[string]struct {
		mode    config.CrossNamespaceSinks
		old     *v1beta1.InferenceService
		updated apis.Validatable
		// allowed is whether the user may get the sink.
		allowed bool
		failure error
		says    string
	}{
		"one of another namespace":       {config.CrossNamespaceReview, nil, foreign, false, nil, `user "jane" cannot get Broker a/default`},
		"a dead letter sink":             {config.CrossNamespaceReview, nil, deadLetters, false, nil, "Broker a/default"},
		"that of a cluster's binding":    {config.CrossNamespaceReview, nil, binding, false, nil, "Broker a/default"},
		"a permitted one":                {config.CrossNamespaceReview, nil, foreign, true, nil, ""},
		"one of its own namespace":       {config.CrossNamespaceReview, nil, own, false, nil, ""},
		"one that was there":             {config.CrossNamespaceReview, foreign, foreign, false, nil, ""},
		"without reviews":                {config.CrossNamespaceAllowed, nil, foreign, false, nil, ""},
		"an API server without a review": {config.CrossNamespaceReview, nil, foreign, true, errors.New("down"), "down"},
	} {
		client := fakekube.NewClientset()
		client.PrependReactor("create", "subjectaccessreviews", func(action clienttesting.Action) (bool, runtime.Object, error) {
			review := action.(clienttesting.CreateAction).GetObject().(*authorizationv1.SubjectAccessReview).DeepCopy()
			wanted := authorizationv1.SubjectAccessReviewSpec{
				User: "jane", Groups: []string{"team"}, Extra: map[string]authorizationv1.ExtraValue{"scope": {"x"}},
				ResourceAttributes: &authorizationv1.ResourceAttributes{
					Verb: "get", Group: "eventing.knative.dev", Version: "v1", Resource: "brokers", Name: "default", Namespace: "a",
				},
			}
			if diff := cmp.Diff(wanted, review.Spec); diff != "" {
				t.Errorf("the review (-want, +got): %s", diff)
			}
			review.Status.Allowed = test.allowed
			return true, review, test.failure
		})
		settings := config.FromContextOrDefaults(t.Context())
		settings.Logger.CrossNamespaceSinks = test.mode
		ctx := context.WithValue(config.ToContext(t.Context(), settings), kubeclient.Key{}, client)
		ctx = v1beta1.WithSinkReview(apis.AllowDifferentNamespace(ctx), reviewSink)
		ctx = apis.WithUserInfo(ctx, &authenticationv1.UserInfo{Username: "jane", Groups: []string{"team"}, Extra: map[string]authenticationv1.ExtraValue{"scope": {"x"}}})
		if test.old != nil {
			ctx = apis.WithinUpdate(ctx, test.old)
		}
		err := test.updated.Validate(ctx).Filter(apis.ErrorLevel)
		if (err == nil) != (test.says == "") || err != nil && !strings.Contains(err.Error(), test.says) {
			t.Errorf("%s: %v, want %q", what, err, test.says)
		}
	}
}
