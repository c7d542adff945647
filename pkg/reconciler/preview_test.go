/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	metadatafake "k8s.io/client-go/metadata/fake"
	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/cli/check"
	"github.com/sidenote-dev/sidenote/pkg/cli/preview"
	fakesidenote "github.com/sidenote-dev/sidenote/pkg/client/clientset/versioned/fake"
	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/webhook"
)

// The oracle is what the settings server tells the sidecars. It shares no code with the comparison, not even Covers.
func TestPreviewAndWarningsNameTheServicesThatChange(t *testing.T) {
	const seeds, editsPerSeed = 10, 30
	seen := make(map[string]int)
	for seed := range uint64(seeds) {
		random := rand.New(rand.NewPCG(seed, 204))
		c := newClusterWithReadyISVC(t)
		c.patchISVC("metadata: {labels: {tier: gold}}")
		c.putNamespace(testNamespace, inProduction)
		c.putNamespace("other")
		c.createReadyService("gold", "metadata: {labels: {tier: gold}, annotations: {example.com/site: berlin}}")
		c.createReadyService("plain", "metadata: {annotations: {example.com/cost: '1'}}")
		c.createReadyService("excluded", "metadata: {labels: {bindings.knative.dev/exclude: 'true'}}")
		c.createReadyService("far", "metadata: {namespace: other, labels: {tier: gold}}")
		if seed%5 == 0 {
			c.config.Logger.Redact.Fields = []string{"salary"}
		}
		if seed%3 == 0 {
			c.config.Logger.DefaultSink.Ref.Namespace = "other"
		}
		c.converge()
		ctx := bindingsv1beta1.WithReview(c.ctx, c.newReviewer().Review)

		stored := make(map[string][]string)
		for range editsPerSeed {
			name := pick(random, "cluster-a", "cluster-b", "cluster-c", "team-a", "team-b")
			patches := editBinding(random, name, stored[name])
			edited := newRandomBinding(name, patches)
			if edited.Validate(c.ctx).Filter(apis.ErrorLevel) != nil {
				continue
			}
			stored[name] = patches
			manifest, err := json.Marshal(edited)
			c.must(err)

			before := c.pollAll()
			warnings := edited.Validate(ctx).Filter(apis.WarningLevel).Error()
			preview := c.preview(string(manifest))
			c.put(edited)
			c.converge()
			want := diffSettings(before, c.pollAll())

			got, gotEnds, wantEnds := sets.New[string](), sets.New[string](), sets.New[string]()
			for _, item := range preview.Items {
				for verb, parts := range map[string][]string{"starts": item.Starts, "ends": item.Ends, "changes": item.Changes} {
					for _, part := range parts {
						got.Insert(item.Name + " " + verb + " " + kindOf(part))
					}
				}
			}
			for _, match := range endWarning.FindAllStringSubmatch(warnings, -1) {
				for service := range strings.SplitSeq(match[2], "; ") {
					gotEnds.Insert(path.Base(service) + " ends " + kindOf(match[1]))
				}
			}
			for difference := range want {
				service, kind, _ := strings.Cut(difference, " ")
				seen[kind]++
				seen[service]++
				if strings.HasPrefix(kind, "ends ") {
					wantEnds.Insert(difference)
				}
			}
			c.assertEqual("preview", sets.List(got), sets.List(want))
			c.assertEqual("warnings", sets.List(gotEnds), sets.List(wantEnds))
			c.assertEqual("exit status", exitstatus.Of(preview.Err()), min(len(wantEnds), exitstatus.Finding))
			if t.Failed() {
				t.Fatalf("seed %d: the edit of %s gives the bindings %q", seed, name, stored)
			}
		}
	}
	const kinds, services = 2*6 + 2 + 10, 5
	if len(seen) != kinds+services {
		t.Errorf("got the differences %v, want every kind and every service", seen)
	}
}

var endWarning = regexp.MustCompile(`this change ends (.+) for \d+ services?: (.+): spec`)

func kindOf(part string) string {
	return strings.Fields(strings.TrimPrefix(part, "the "))[0]
}

func pick(random *rand.Rand, choices ...string) string {
	return choices[random.IntN(len(choices))]
}

// editBinding returns the patches of a new binding, or those of a stored one with a few others.
func editBinding(random *rand.Rand, name string, stored []string) []string {
	logger := func(fields ...string) string { return "spec: {logger: {" + pick(random, fields...) + "}}" }
	const broker = "sink: {ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default, namespace: "
	selector := pick(random, "{}", "{}", "{matchLabels: {tier: gold}}", "{matchLabels: {tier: typo}}")
	selection := "spec: {subject: " + pick(random, "{selector: "+selector+"}", "{selector: null, name: plain}") + "}"
	if strings.HasPrefix(name, "cluster") {
		selection = fmt.Sprintf("spec: {selector: %s, namespaceSelector: {%s}}",
			selector, pick(random, "", "matchLabels: {stage: production}"))
	}
	patches := []string{
		pick(random, withEffectLog, withEffectLog, amends),
		selection,
		logger("", "", "", "payload: None"),
		logger("", "", "payloadOptOutHeader: X-A", "payloadOptOutHeader: x-a", "payloadOptOutHeader: X-B"),
		logger("", "redact: {fields: [salary]}", "redact: {fields: [bonus, salary]}", "redact: {pseudonyms: [userid]}",
			"redact: {values: [email]}", "redact: {values: [email], keep: [a@b.example]}", "redact: {patterns: ['A=a+']}"),
		logger("", "", "metadataAnnotations: [example.com/site]", "metadataAnnotations: [example.com/*]",
			"metadata: [{attribute: site, header: X-Site}]", "metadata: [{attribute: site, field: site}]",
			"metadata: [{attribute: site, label: tier}]"),
		logger("", "", "url: http://audit.example", "url: http://audit.example/b", broker+"models}}", broker+"other}}"),
		logger("", "usageEvents: true"),
		logger("", "mode: all", "mode: response", "paths: [/a, /b]", "paths: [/b, /a]", "sampling: {percent: '5'}",
			"sampling: {percent: '5.0', of: Exchanges}", "sampling: {percent: '5', of: Bodies}", "maxPayloadBytes: 1000"),
		logger("", "", "streams: merged", "streams: frames", "delivery: {retry: 3}",
			"delivery: {deadLetterSink: {uri: 'http://a.example'}}", "delivery: {deadLetterSink: {uri: 'http://b.example'}}"),
	}
	for i := range stored {
		if random.IntN(4) > 0 {
			patches[i] = stored[i]
		}
	}
	return patches
}

type validatableObject interface {
	kubeObject
	apis.Validatable
}

func newRandomBinding(name string, patches []string) validatableObject {
	const firstThatLogs = 6
	if patches[0] == amends {
		patches = patches[:firstThatLogs]
	}
	const typeMeta = "{apiVersion: bindings.sidenote.dev/v1beta1, kind: %sLoggerBinding}"
	if strings.HasPrefix(name, "cluster") {
		return NewClusterBinding(name, append(slices.Clone(patches), fmt.Sprintf(typeMeta, "Cluster"))...)
	}
	return NewLoggerBinding(name, append(slices.Clone(patches), fmt.Sprintf(typeMeta, ""))...)
}

func (c *fakeCluster) pollAll() map[string]*agentconfig.Settings {
	all := make(map[string]*agentconfig.Settings)
	for name := range c.services {
		all[name] = c.pollSettings(name)
	}
	return all
}

// diffSettings returns lines such as "iris ends redact".
func diffSettings(before, after map[string]*agentconfig.Settings) sets.Set[string] {
	differences := sets.New[string]()
	for name, a := range before {
		b := after[name]
		for verb, kinds := range map[string][]string{" ends ": findLacking(a, b), " starts ": findLacking(b, a)} {
			if verb == " ends " && b.Off && !a.Off {
				kinds = []string{"logging"}
			}
			for _, kind := range kinds {
				differences.Insert(name + verb + kind)
			}
		}
		if a.Off || b.Off {
			continue
		}
		attributesA, attributesB, deadA, deadB := attributesOf(a), attributesOf(b), deadLetterURL(a), deadLetterURL(b)
		for attribute := range attributesA {
			if attributesB[attribute] == "" {
				differences.Insert(name + " ends attribute")
			}
		}
		maps.DeleteFunc(attributesB, func(attribute, value string) bool { return attributesA[attribute] == value })
		if deadA != deadB && deadA != "" {
			differences.Insert(name + " ends dead")
		}
		// While bodies stay omitted, a rule neither starts nor ends.
		for secret := range hidden(a).SymmetricDifference(hidden(b)) {
			kind := kindOf(secret)
			isBanned := a.Payload == agentconfig.PayloadNone && b.Payload == agentconfig.PayloadNone
			if isBanned && !differences.HasAny(name+" starts "+kind, name+" ends "+kind) {
				differences.Insert(name + " changes " + kind)
			}
		}
		for field, differs := range map[string]bool{
			"metadata": len(attributesB) > 0, "delivery.deadLetterSink": deadA != deadB && deadB != "",
			"delivery": !reflect.DeepEqual(a.Delivery.Retry, b.Delivery.Retry), "maxPayloadBytes": a.MaxPayloadBytes != b.MaxPayloadBytes,
			"streams": (a.Streams == agentconfig.StreamFrames) != (b.Streams == agentconfig.StreamFrames),
			"mode":    a.Mode != b.Mode, "sampling": !reflect.DeepEqual(a.Sampling, b.Sampling),
			"paths": !sets.New(a.Paths...).Equal(sets.New(b.Paths...)),
		} {
			if differs {
				differences.Insert(name + " changes " + field)
			}
		}
	}
	return differences
}

// attributesOf maps each attribute that events can have to its value or its source.
func attributesOf(s *agentconfig.Settings) map[string]string {
	attributes := make(map[string]string)
	maps.Copy(attributes, s.Metadata)
	for _, attribute := range s.Attributes {
		if attribute.Field == "" || s.Payload != agentconfig.PayloadNone {
			attributes[attribute.Name] = fmt.Sprint(attribute)
		}
	}
	return attributes
}

func deadLetterURL(s *agentconfig.Settings) string {
	return cmp.Or(s.Delivery.DeadLetterSink, new(agentconfig.Destination)).URL
}

// findLacking returns the kinds of what a has and b lacks.
func findLacking(a, b *agentconfig.Settings) (kinds []string) {
	if a.Off {
		return nil
	}
	bansBodies := b.Payload == agentconfig.PayloadNone
	lacking := map[string]bool{
		"logging":     b.Off,
		"sink":        a.Sink.URL != b.Sink.URL,
		"usageEvents": a.UsageEvents && !b.UsageEvents,
		"payload:":    a.Payload == agentconfig.PayloadNone && !bansBodies,
	}
	for secret := range hidden(a).Difference(hidden(b)) {
		if kind := kindOf(secret); !bansBodies || strings.Contains(secret, "pseudonym") {
			lacking[kind] = true
		}
	}
	maps.DeleteFunc(lacking, func(_ string, isLacking bool) bool { return !isLacking })
	return slices.Collect(maps.Keys(lacking))
}

// hidden lists the samples of data that the settings keep in the pod.
func hidden(s *agentconfig.Settings) sets.Set[string] {
	samples := sets.New[string]()
	for _, header := range s.OptOutHeaders {
		samples.Insert("payloadOptOutHeader " + strings.ToLower(header))
	}
	for _, source := range s.Restrictions().Redact {
		for _, rule := range slices.Concat(source.Fields, source.Values, source.Patterns) {
			samples.Insert("redact " + rule)
		}
		for _, name := range source.Pseudonyms {
			samples.Insert("redact pseudonym " + name)
		}
		if len(source.Values) > 0 && len(source.Keep) == 0 {
			samples.Insert("redact a@b.example")
		}
	}
	return samples
}

// newReviewer returns a reviewer that finds the cluster's present models.
func (c *fakeCluster) newReviewer() webhook.TakeoverReviewer {
	scheme := runtime.NewScheme()
	c.must(metav1.AddMetaToScheme(scheme))
	services, isvcs := metadatafake.NewSimpleMetadataClient(scheme), fakesidenote.NewSimpleClientset()
	for _, service := range c.services {
		c.must(services.Tracker().Add(&metav1.PartialObjectMetadata{
			TypeMeta: metav1.TypeMeta{APIVersion: "serving.knative.dev/v1", Kind: "Service"}, ObjectMeta: service.ObjectMeta,
		}))
	}
	for _, isvc := range c.listers.Indexer(new(v1beta1.InferenceService)).List() {
		c.must(isvcs.Tracker().Add(isvc.(runtime.Object)))
	}
	return webhook.TakeoverReviewer{
		BindingResolver: c.bindingResolver, Client: services, InferenceServices: isvcs.ServingV1beta1(),
	}
}

func (c *fakeCluster) preview(manifest string) *preview.Result {
	c.t.Helper()
	bindings, err := preview.ReadBindings(strings.NewReader(manifest), testNamespace)
	c.must(err)
	result, err := preview.Bindings(c.t.Context(), clusterReader{c: c}, bindings, labels.Everything())
	c.must(err)
	return result
}

// clusterReader serves the lists of a fakeCluster to the CLI.
type clusterReader struct {
	check.Cluster
	c *fakeCluster
}

func (r clusterReader) Get(_ context.Context, apiPath string, _ url.Values, into any) error {
	var items []any
	switch resource := path.Base(apiPath); resource {
	case "configmaps":
		logger := r.c.config.Logger
		sink, _ := json.Marshal(logger.DefaultSink)
		redact := strings.Join(logger.Redact.Fields, ", ")
		items = append(items, corev1.ConfigMap{
			Data: map[string]string{"default-sink": string(sink), "redact": "fields: [" + redact + "]"},
		})
	default:
		object := map[string]runtime.Object{
			"namespaces": new(corev1.Namespace), "services": new(servingv1.Service),
			"inferenceservices": new(v1beta1.InferenceService), "loggerbindings": new(bindingsv1beta1.LoggerBinding),
			"clusterloggerbindings": new(bindingsv1beta1.ClusterLoggerBinding),
		}[resource]
		if object != nil {
			items = slices.DeleteFunc(r.store(object), func(item any) bool {
				return strings.Contains(apiPath, "/namespaces/") &&
					!strings.Contains(apiPath, "/"+item.(metav1.Object).GetNamespace()+"/")
			})
		}
	}
	body, err := json.Marshal(map[string]any{"items": items})
	return cmp.Or(err, json.Unmarshal(body, into))
}

// store only reads the map of the caches, because the CLI lists them concurrently.
func (r clusterReader) store(object runtime.Object) []any {
	return r.c.listers[reflect.TypeOf(object)].List()
}

// Services share the result of a comparison, but not if their values make a difference.
func TestWarningsOfAttributesDependOnEachService(t *testing.T) {
	c := newFakeCluster(t)
	c.put(NewNamespace(testNamespace))
	c.put(NewLoggerBinding(bindingName, "spec: {logger: {metadataAnnotations: [example.com/*]}}"))
	c.put(NewClusterBinding("privacy", amends, "spec: {logger: {metadataAnnotations: [cost]}}"))
	withValues := func(value string) map[string]string {
		return map[string]string{"example.com/a": value, "example.com/b": value, "example.com/c": value, "example.com/d": value}
	}
	for name, annotations := range map[string]map[string]string{
		"one": {"cost": "1"}, "two": {"cost": "2", "other": "3"}, "empty": {"cost": ""}, "none": nil,
		"short": withValues("a"), "long": withValues(strings.Repeat("a", 1000)),
	} {
		c.services[name] = &servingv1.Service{
			ObjectMeta: metav1.ObjectMeta{Namespace: testNamespace, Name: name, Annotations: annotations},
		}
	}
	edited := NewClusterBinding("privacy", amends,
		"spec: {logger: {metadata: [{attribute: note, value: "+strings.Repeat("a", 200)+"}]}}")
	c.assertEqual("warnings", strings.Split(c.newReviewer().Review(c.ctx, edited).Error(), "\n"), []string{
		"this change ends the attribute cost for 2 services: models/one; models/two: spec",
		"this change ends the attribute d for 1 service: models/long: spec",
	})
}

// BenchmarkReview edits the rules or the attributes of an amendment of all services.
// Each namespace has a binding that logs its ten services, and each service has its own values for the attributes.
func BenchmarkReview(b *testing.B) {
	const count = 10000
	const dropAttribute = "spec: {logger: {metadataAnnotations: null}}"
	for _, test := range []struct {
		name, edit string
		matched    int
	}{
		{"rules", "spec: {logger: {redact: {fields: [bonus]}}}", 1},
		{"4 attributes", dropAttribute, 1},
		{"32 attributes", dropAttribute, 29},
	} {
		b.Run(test.name, func(b *testing.B) {
			c := newFakeCluster(new(testing.T))
			stored := []string{amends, withRedact, "spec: {logger: {metadataAnnotations: [cost]}}"}
			c.put(NewClusterBinding("privacy", stored...))
			for i := range count {
				namespace := fmt.Sprint("team-", i/10)
				if i%10 == 0 {
					c.put(NewNamespace(namespace))
					c.put(NewLoggerBinding(bindingName, "metadata: {namespace: "+namespace+"}",
						"spec: {logger: {metadataAnnotations: [team, owner, example.com/*]}}"))
				}
				name := fmt.Sprint("model-", i)
				c.services[name] = &servingv1.Service{ObjectMeta: metav1.ObjectMeta{
					Namespace: namespace, Name: name,
					Annotations: map[string]string{"team": namespace, "owner": name, "cost": name},
				}}
				for j := range test.matched {
					c.services[name].Annotations[fmt.Sprint("example.com/part", j)] = fmt.Sprint("the part ", j, " of ", name)
				}
			}
			reviewer, edited := c.newReviewer(), NewClusterBinding("privacy", append(stored, test.edit)...)
			for b.Loop() {
				if got := reviewer.Review(c.ctx, edited).Error(); !strings.Contains(got, fmt.Sprintf("and %d more", count-8)) {
					b.Fatal(got)
				}
			}
		})
	}
}
