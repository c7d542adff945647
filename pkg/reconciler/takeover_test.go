/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"context"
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

const onlyIris = "spec: {subject: {selector: {matchLabels: {app: iris}}}}"

func TestWebhookWarnsOfTakeover(t *testing.T) {
	const (
		sameSink  = "spec: {logger: {url: http://sink.example}}"
		otherSink = "spec: {logger: {url: http://other.example}}"
	)
	c := newFakeCluster(t)
	c.put(NewClusterBinding("company", sameSink))
	c.put(NewClusterBinding("a-paused", otherSink, "spec: {selector: {matchLabels: {app: none}}}"))

	ctx := c.withTakeoverReview()

	const onlyNoisy = "spec: {selector: {matchLabels: {app: noisy}}}"
	assertWarnings(t, ctx, map[string]warningTest{
		"another sink":    {NewClusterBinding("audit", otherSink, onlyNoisy), "company will get no more events of models/noisy,"},
		"wider selector":  {NewClusterBinding("a-paused", otherSink), "models/iris"},
		"the same sink":   {NewClusterBinding("audit", sameSink), ""},
		"a lower rank":    {NewClusterBinding("later", otherSink), ""},
		"a lower scope":   {NewLoggerBinding("audit", otherSink), ""},
		"only a ban":      {NewClusterBinding("audit", "spec: {logger: {payload: None}}"), ""},
		"its own sink":    {NewClusterBinding("company", otherSink), ""},
		"other namespace": {NewClusterBinding("audit", otherSink, "spec: {namespaceSelector: {matchLabels: {a: b}}}"), ""},
	})
}

func TestWebhookWarnsOfWhatATeamLoses(t *testing.T) {
	c := newFakeCluster(t)
	c.put(NewLoggerBinding(bindingName, withRedact, onlyIris))
	c.put(NewLoggerBinding("tags", amends, withSite))
	const replaced = "the logger of LoggerBinding payloads will no longer apply to models/iris, " +
		"because this binding takes precedence; to only add restrictions or attributes, set effect: Amend"
	assertWarnings(t, c.withTakeoverReview(), map[string]warningTest{
		"a cost centre that logs":   {NewClusterBinding("billing", withCostCenter), replaced},
		"a cost centre that amends": {NewClusterBinding("billing", withCostCenter, amends), ""},
		"only a restriction":        {NewClusterBinding("privacy", withBan), ""},
		"a team's higher rank":      {NewLoggerBinding("a"), replaced},
		"a team's lower rank":       {NewLoggerBinding("z", onlyIris), ""},
		"a team's amendment":        {NewLoggerBinding("a", amends, withBan), ""},
		"its own change":            {NewLoggerBinding(bindingName, withSink, onlyIris), ""},
		"becomes an amendment":      {NewLoggerBinding(bindingName, amends), ""},
		"an audit's restrictions":   {NewClusterBinding("audit", withSink), "redact in LoggerBinding payloads will be ignored for models/iris,"},
		"an audit's attributes":     {NewClusterBinding("audit", withSink), "the attributes in LoggerBinding tags will be ignored"},
	})

	c.put(NewClusterBinding("audit"))
	assertWarnings(t, c.withTakeoverReview(), map[string]warningTest{
		"an audit gets a sink": {NewClusterBinding("audit", withSink), "redact in LoggerBinding payloads will be ignored"},
		"an audit amends":      {NewClusterBinding("audit", withBan, amends), ""},
		"a ban that holds":     {NewLoggerBinding("quiet", amends, withBan), ""},
	})

	c.put(NewClusterBinding("audit", withSink))
	assertWarnings(t, c.withTakeoverReview(), map[string]warningTest{
		"a ban that yields":    {NewLoggerBinding("quiet", amends, withBan), "because ClusterLoggerBinding audit takes precedence"},
		"nothing more is lost": {NewClusterBinding("audit", withSink, withCostCenter), ""},
	})
}

func TestWebhookNamesTheServicesThatABindingStartsToLog(t *testing.T) {
	const optOut = "spec: {logger: {payloadOptOutHeader: X-No-Log}}"
	c := newFakeCluster(t)
	c.put(NewLoggerBinding(bindingName, onlyIris))
	c.put(NewClusterBinding("privacy", withBan, optOut))
	const starts = "will start to log models/noisy, which no binding logs now"
	assertWarnings(t, c.withTakeoverReview(), map[string]warningTest{
		"a lifted ban that logs":   {NewClusterBinding("privacy", optOut, "spec: {effect: Log}"), starts},
		"a lifted ban that amends": {NewClusterBinding("privacy", optOut, amends), ""},
		"a new binding":            {NewLoggerBinding("z"), starts},
		"a wider selector":         {NewLoggerBinding(bindingName), starts},
		"the same services":        {NewLoggerBinding("z", onlyIris), ""},
	})

	c.setOptInLabel(testNamespace, "false")
	assertWarnings(t, c.withTakeoverReview(), map[string]warningTest{"no opt-in": {NewClusterBinding("audit"), ""}})
}

// withTakeoverReview returns a context in which validation finds the Knative Services iris and noisy.
func (c *fakeCluster) withTakeoverReview() context.Context {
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
	return bindingsv1beta1.WithReview(c.ctx, reviewer.Review)
}

type warningTest struct {
	binding apis.Validatable
	// want is empty if there must be no warning.
	want string
}

func assertWarnings(t *testing.T, ctx context.Context, tests map[string]warningTest) {
	t.Helper()
	for name, test := range tests {
		result := test.binding.Validate(ctx)
		got := result.Filter(apis.WarningLevel).Error()
		if result.Filter(apis.ErrorLevel) != nil || !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%s: got %q, want only a warning with %q", name, result.Error(), test.want)
		}
	}
}
