/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	metadatafake "k8s.io/client-go/metadata/fake"
	"knative.dev/pkg/apis"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/webhook"
)

func TestWebhookWarnsOfTakeover(t *testing.T) {
	const (
		sameSink  = "spec: {logger: {url: http://sink.example}}"
		otherSink = "spec: {logger: {url: http://other.example}}"
	)
	c := newFakeCluster(t)
	c.put(NewClusterBinding("company", sameSink))
	c.put(NewClusterBinding("a-paused", otherSink, "spec: {selector: {matchLabels: {app: none}}}"))

	scheme := runtime.NewScheme()
	c.must(metav1.AddMetaToScheme(scheme))
	client := metadatafake.NewSimpleMetadataClient(scheme)
	for _, name := range []string{"iris", "noisy"} {
		c.must(client.Tracker().Add(&metav1.PartialObjectMetadata{
			TypeMeta:   metav1.TypeMeta{APIVersion: "serving.knative.dev/v1", Kind: "Service"},
			ObjectMeta: metav1.ObjectMeta{Namespace: testNamespace, Name: name, Labels: map[string]string{"app": name}},
		}))
	}
	reviewer := webhook.TakeoverReviewer{BindingResolver: c.bindingResolver, Client: client}
	ctx := bindingsv1beta1.WithReview(c.ctx, reviewer.Review)

	const onlyNoisy = "spec: {selector: {matchLabels: {app: noisy}}}"
	for name, test := range map[string]struct {
		binding apis.Validatable
		// want is empty if there must be no warning.
		want string
	}{
		"another sink":    {NewClusterBinding("audit", otherSink, onlyNoisy), "company will get no more events of models/noisy,"},
		"wider selector":  {NewClusterBinding("a-paused", otherSink), "models/iris"},
		"the same sink":   {NewClusterBinding("audit", sameSink), ""},
		"a lower rank":    {NewClusterBinding("later", otherSink), ""},
		"a lower scope":   {NewLoggerBinding("audit", otherSink), ""},
		"only a ban":      {NewClusterBinding("audit", "spec: {logger: {payload: None}}"), ""},
		"its own sink":    {NewClusterBinding("company", otherSink), ""},
		"other namespace": {NewClusterBinding("audit", otherSink, "spec: {namespaceSelector: {matchLabels: {a: b}}}"), ""},
	} {
		result := test.binding.Validate(ctx)
		got := result.Filter(apis.WarningLevel).Error()
		if result.Filter(apis.ErrorLevel) != nil || !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%s: got %q, want only a warning with %q", name, result.Error(), test.want)
		}
	}
}
