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

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	kubeclient "knative.dev/pkg/client/injection/kube/client"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
)

// accessReviewTimeout limits one SubjectAccessReview. The API server waits 10 s for the whole admission request.
const accessReviewTimeout = time.Second

// reviewSink is a v1beta1.SinkReview. If the cluster requires reviews of cross-namespace sinks, it returns an error
// unless the requesting user has permission to get the sink.
func reviewSink(ctx context.Context, sink *duckv1.KReference) error {
	if config.FromContextOrDefaults(ctx).Logger.CrossNamespaceSinks != config.CrossNamespaceReview {
		return nil
	}
	user := apis.GetUserInfo(ctx)
	if user == nil {
		return errors.New("the admission request has no user info")
	}

	ctx, cancel := context.WithTimeout(ctx, accessReviewTimeout)
	defer cancel()
	client := kubeclient.Get(ctx).AuthorizationV1().SubjectAccessReviews()
	review, err := client.Create(ctx, newAccessReview(user, sink), metav1.CreateOptions{})
	if err != nil {
		return fmt.Errorf("check whether user %q can get sink %s %s/%s: %w",
			user.Username, sink.Kind, sink.Namespace, sink.Name, err)
	}

	if !review.Status.Allowed {
		return fmt.Errorf("user %q cannot get %s %s/%s, which is a sink in another namespace: "+
			"specify a different sink or request permission to get this one",
			user.Username, sink.Kind, sink.Namespace, sink.Name)
	}
	return nil
}

// newAccessReview returns a SubjectAccessReview that checks whether user can get sink.
func newAccessReview(user *authenticationv1.UserInfo, sink *duckv1.KReference) *authorizationv1.SubjectAccessReview {
	extra := make(map[string]authorizationv1.ExtraValue, len(user.Extra))
	for key, values := range user.Extra {
		extra[key] = authorizationv1.ExtraValue(values)
	}

	gvk := schema.FromAPIVersionAndKind(sink.APIVersion, sink.Kind)
	gvr, _ := meta.UnsafeGuessKindToResource(gvk)

	return &authorizationv1.SubjectAccessReview{
		Spec: authorizationv1.SubjectAccessReviewSpec{
			User:   user.Username,
			UID:    user.UID,
			Groups: user.Groups,
			Extra:  extra,
			ResourceAttributes: &authorizationv1.ResourceAttributes{
				Verb:      "get",
				Group:     gvk.Group,
				Version:   gvk.Version,
				Resource:  gvr.Resource,
				Namespace: sink.Namespace,
				Name:      sink.Name,
			},
		},
	}
}
