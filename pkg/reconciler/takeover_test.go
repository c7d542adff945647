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
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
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
		"its own sink":    {NewClusterBinding("company", otherSink), "ends the sink http://sink.example for 2 services"},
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
		"its own change":            {NewLoggerBinding(bindingName, withRedact, withCostCenter, onlyIris), ""},
		"becomes an amendment":      {NewLoggerBinding(bindingName, amends), "ends logging for 1 service: models/iris"},
		"an audit's restrictions":   {NewClusterBinding("audit", withSink), "redact in LoggerBinding payloads will be ignored for models/iris,"},
		"an audit's attributes":     {NewClusterBinding("audit", withSink), "the attributes in LoggerBinding tags will be ignored"},
	})

	c.put(NewClusterBinding("audit"))
	assertWarnings(t, c.withTakeoverReview(), map[string]warningTest{
		"an audit gets a sink": {NewClusterBinding("audit", withSink), "redact in LoggerBinding payloads will be ignored"},
		"an audit amends":      {NewClusterBinding("audit", withBan, amends), "ends logging for 1 service: models/noisy"},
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
		"a lifted ban that amends": {NewClusterBinding("privacy", optOut, amends), "ends payload: None in"},
		"a new binding":            {NewLoggerBinding("z"), starts},
		"a wider selector":         {NewLoggerBinding(bindingName), starts},
		"the same services":        {NewLoggerBinding("z", onlyIris), ""},
	})

	c.setOptInLabel(testNamespace, "false")
	assertWarnings(t, c.withTakeoverReview(), map[string]warningTest{"no opt-in": {NewClusterBinding("audit"), ""}})
}

func TestWebhookWarnsOfWhatAnEditEnds(t *testing.T) {
	const (
		none     = "spec: {selector: {matchLabels: {app: none}}}"
		all      = "spec: {selector: null}"
		billing  = "spec: {logger: {usageEvents: true}}"
		userID   = "spec: {logger: {redact: {pseudonyms: [userid]}}}"
		email    = "spec: {logger: {redact: {values: [email]}}}"
		both     = " for 2 services: models/iris; models/noisy"
		teamSink = "spec: {logger: {sink: {ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default, namespace: models}}}}"
	)
	for name, test := range map[string]struct {
		team, stored []string
		edit, want   string
	}{
		"a typo in a ban":       {nil, []string{amends, withBan}, none, "ends payload: None in ClusterLoggerBinding p" + both},
		"a typo in a redaction": {nil, []string{amends, withRedact}, none, "ends redact in ClusterLoggerBinding p (salary)" + both},
		"a replaced list": {
			[]string{withBan, withEffectLog}, []string{amends, userID}, "spec: {logger: {redact: {pseudonyms: [sessionid]}}}", "p (userid)" + both,
		},
		"an exception":           {nil, []string{amends, email}, "spec: {logger: {redact: {keep: [a@b.example]}}}", "ends redact in"},
		"a typo in an audit":     {[]string{none}, []string{withSink}, none, "ends logging" + both},
		"an audit loses its url": {nil, []string{withSink}, "spec: {logger: {url: null}}", "ends the sink http://audit.example" + both},
		"an audit ends the bill": {[]string{billing}, []string{none}, all, "ends usageEvents" + both},
		"a line feed in a name": {
			nil, []string{amends, `spec: {logger: {redact: {fields: ["salary\n"]}}}`}, none, `p (salary\n)` + both,
		},
		"a secret in a URL": {
			nil, []string{"spec: {logger: {url: 'http://a.example/secret?key=1'}}"}, withSink, "ends the sink http://a.example for",
		},
		"rules shrink below their limit": {
			[]string{withPattern("A", 60000), withEffectLog}, []string{amends, withPattern("B", 60000)}, withPattern("B", 1000), "ends payload: None in",
		},

		"an attribute": {nil, []string{"spec: {logger: {metadata: [{attribute: app, label: app}]}}"},
			"spec: {logger: {metadata: null}}", "ends the attribute app" + both},
		"a dead letter sink": {nil, []string{"spec: {logger: {delivery: {deadLetterSink: {uri: 'http://a.example/secret'}}}}"},
			"spec: {logger: {delivery: null}}", "ends the dead letter sink http://a.example" + both},

		"an attribute without a value": {nil, []string{"spec: {logger: {metadata: [{attribute: app, label: none}]}}"},
			"spec: {logger: {metadata: null}}", ""},
		"another binding has the rule": {[]string{withRedact, withEffectLog}, []string{amends, withRedact}, none, ""},
		"a ban covers the rule":        {[]string{withBan, withEffectLog}, []string{amends, withRedact}, none, ""},
		"nothing is logged":            {[]string{none}, []string{amends, withBan}, none, ""},
		"one more rule":                {nil, []string{amends, withRedact}, email, ""},
		"the sink gets its name":       {nil, nil, teamSink, ""},
		"a sample of the responses":    {nil, nil, `spec: {logger: {mode: response, sampling: {percent: "5"}}}`, ""},
	} {
		c := newFakeCluster(t)
		stored := NewClusterBinding("p", test.stored...)
		c.put(NewClusterBinding("team", test.team...))
		c.put(stored)
		edited := fixture.Patched(stored, test.edit)
		edited.Generation++
		assertWarnings(t, apis.WithinUpdate(c.withTakeoverReview(), stored), map[string]warningTest{name: {edited, test.want}})
	}
}

// KServe keeps the annotations in the template, which the webhook does not list.
func TestWebhookAssumesTheAnnotationsOfKServesModels(t *testing.T) {
	c := newFakeCluster(t)
	c.put(NewLoggerBinding(bindingName, "spec: {logger: {metadataAnnotations: [cost]}}"))
	c.createReadyService("plain")
	c.createReadyService("iris-predictor", "metadata: {labels: {serving.kserve.io/inferenceservice: iris}}")
	assertWarnings(t, bindingsv1beta1.WithReview(c.ctx, c.newReviewer().Review), map[string]warningTest{
		"removed": {NewLoggerBinding(bindingName), "ends the attribute cost for 1 service: models/iris-predictor"},
	})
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
