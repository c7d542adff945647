/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"context"
	"errors"
	"fmt"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	kubeclient "knative.dev/pkg/client/injection/kube/client"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
)

// reviewTimeout bounds a review. The API server gives the webhook 10 s.
const reviewTimeout = time.Second

// reviewSink refuses a sink of another namespace that the requesting user may not
// get, if the cluster asks for a review. Of type v1beta1.SinkReview.
func reviewSink(ctx context.Context, ref *duckv1.KReference) error {
	if config.FromContextOrDefaults(ctx).Logger.CrossNamespaceSinks != config.CrossNamespaceReview {
		return nil
	}
	user := apis.GetUserInfo(ctx)
	if user == nil {
		return errors.New("the request has no user")
	}
	extra := make(map[string]authorizationv1.ExtraValue, len(user.Extra))
	for key, values := range user.Extra {
		extra[key] = authorizationv1.ExtraValue(values)
	}
	kind := schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind)
	resource, _ := meta.UnsafeGuessKindToResource(kind)
	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	review, err := kubeclient.Get(ctx).AuthorizationV1().SubjectAccessReviews().Create(ctx, &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
		User: user.Username, UID: user.UID, Groups: user.Groups, Extra: extra,
		ResourceAttributes: &authorizationv1.ResourceAttributes{
			Verb: "get", Group: kind.Group, Version: kind.Version, Resource: resource.Resource,
			Namespace: ref.Namespace, Name: ref.Name,
		},
	}}, metav1.CreateOptions{})
	if err != nil {
		return fmt.Errorf("ask whether the user %q may get the sink %s %s/%s: %w", user.Username, ref.Kind, ref.Namespace, ref.Name, err)
	}
	if !review.Status.Allowed {
		return fmt.Errorf("the user %q may not get %s %s/%s, which is a sink in another namespace: name another sink, or ask for a role that may get it", user.Username, ref.Kind, ref.Namespace, ref.Name)
	}
	return nil
}
