/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package chart

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	helmchart "helm.sh/helm/v4/pkg/chart"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/engine"
	"k8s.io/apimachinery/pkg/api/equality"
)

// maxShards is the maximum of the value "tables": events are sharded by the first hex digit of agentinstance.
const maxShards = 16

// withoutSecrets switches off what the manifests in config/ cannot have, because it has to be generated.
const withoutSecrets = "{routes: {enabled: false}}"

// renderTable renders the chart "sidenote-table" into the namespace team-a. The chart must accept the values.
func renderTable(t *testing.T, valuesYAML string) objectSet {
	t.Helper()
	manifests, err := renderChart(t, "sidenote-table", "team-a", valuesYAML)
	if err != nil {
		t.Fatalf("render chart: %v", err)
	}
	return parseManifests(t, manifests)
}

func TestTableChartMatchesRelease(t *testing.T) {
	for files, values := range map[string]string{
		"table-volume table-server sample-table-trigger": withoutSecrets,
		"table-volume table-server-direct":               "{broker: '', routes: {enabled: false}}",
	} {
		t.Run(files, func(t *testing.T) {
			// The chart keeps the volume on uninstall.
			want := parseManifests(t, releaseManifests(t, strings.Fields(files)...))
			claimMetadata := nestedField(want["PersistentVolumeClaim /sidenote-table"], "metadata").(map[string]any)
			claimMetadata["annotations"].(map[string]any)["helm.sh/resource-policy"] = "keep"
			removeOperatorSettings(want["Deployment /sidenote-table"])

			if diff := cmp.Diff(want, renderTable(t, values)); diff != "" {
				t.Errorf("objects differ (-release, +chart): %s", diff)
			}
		})
	}
}

// removeOperatorSettings removes what reads the operator's ConfigMap and Secrets. The chart has values for that.
func removeOperatorSettings(deployment map[string]any) {
	pod := nestedField(deployment, "spec", "template", "spec").(map[string]any)
	container := pod["containers"].([]any)[0].(map[string]any)
	isSettings := func(item any) bool {
		name := item.(map[string]any)["name"]
		return name == "settings" || name == "routes"
	}
	pod["volumes"] = slices.DeleteFunc(pod["volumes"].([]any), isSettings)
	container["volumeMounts"] = slices.DeleteFunc(container["volumeMounts"].([]any), isSettings)
	container["args"] = slices.DeleteFunc(container["args"].([]any), func(arg any) bool {
		return arg == "--config-dir=/etc/sidenote/table"
	})
	delete(container, "envFrom")
}

// Applying or deleting the server's files must not touch what the operator owns.
func TestServerFilesHaveNoDataOrSettings(t *testing.T) {
	objects := parseManifests(t, releaseManifests(t, "table-server-direct"))
	if objects["Deployment /sidenote-table"] == nil {
		t.Fatal("the file has no Deployment")
	}
	for key, object := range objects {
		if slices.Contains([]any{"PersistentVolumeClaim", "Trigger", "ConfigMap", "Secret"}, object["kind"]) {
			t.Errorf("the file has %s", key)
		}
	}
}

func TestGitOpsToolsKeepTheClaim(t *testing.T) {
	claim := parseManifests(t, releaseManifests(t, "table-volume"))["PersistentVolumeClaim /sidenote-table"]
	want := map[string]any{
		"argocd.argoproj.io/sync-options":   "Prune=false,Delete=false",
		"kustomize.toolkit.fluxcd.io/prune": "disabled",
	}
	if diff := cmp.Diff(want, nestedField(claim, "metadata", "annotations")); diff != "" {
		t.Errorf("annotations differ (-want, +got): %s", diff)
	}
}

func TestOnlyAnExplicitEmptyRetentionIsPassed(t *testing.T) {
	for values, want := range map[string]string{
		"":                              "",
		"{retention: null, bucket: ''}": "",
		"retention: ''":                 "--retention=",
		"bodyRetention: ''":             "--body-retention=",
		"retention: 30d":                "--retention=30d",
	} {
		deployment := renderTable(t, values)["Deployment /sidenote-table"]
		container := nestedField(deployment, "spec", "template", "spec", "containers").([]any)[0]
		got := ""
		for _, arg := range nestedField(container, "args").([]any) {
			if text := arg.(string); strings.Contains(text, "retention") || strings.Contains(text, "bucket") {
				got += text
			}
		}
		if got != want {
			t.Errorf("%q: got the argument %q, want %q", values, got, want)
		}
	}
}

// TestTableSenders verifies who may reach the table server, and that it needs Knative only with a Broker.
func TestTableSenders(t *testing.T) {
	const brokers = `[{"namespaceSelector":{"matchLabels":{"kubernetes.io/metadata.name":"knative-eventing"}}}]`
	tests := []struct {
		values      string
		wantPeers   []string
		wantKnative bool
	}{
		{values: "", wantPeers: []string{brokers}, wantKnative: true},
		{values: "namespaces: [a, b]", wantPeers: []string{brokers}, wantKnative: true},
		{values: "broker: ''", wantPeers: []string{brokers, `[{"podSelector":{}}]`}},
		{values: "{broker: '', namespaces: [a, b]}", wantPeers: []string{brokers, `[{"namespaceSelector":` +
			`{"matchExpressions":[{"key":"kubernetes.io/metadata.name","operator":"In","values":["a","b"]}]}}]`}},
	}
	for _, tc := range tests {
		t.Run(tc.values, func(t *testing.T) {
			objects := renderTable(t, tc.values)
			var peers []string
			needsKnative := false
			for _, key := range slices.Sorted(maps.Keys(objects)) {
				needsKnative = needsKnative || strings.Contains(objects[key]["apiVersion"].(string), "knative.dev")
				rules, _ := nestedField(objects[key], "spec", "ingress").([]any)
				for _, rule := range rules {
					from, err := json.Marshal(nestedField(rule, "from"))
					if err != nil {
						t.Fatal(err)
					}
					peers = append(peers, string(from))
				}
			}

			if diff := cmp.Diff(tc.wantPeers, peers); diff != "" {
				t.Errorf("peers differ (-want, +got): %s", diff)
			}
			if needsKnative != tc.wantKnative {
				t.Errorf("has a resource of Knative: got %t, want %t", needsKnative, tc.wantKnative)
			}
		})
	}
}

// OpenShift refuses a pod that chooses its own user or group.
func TestTableOnOpenShift(t *testing.T) {
	render := func(chart helmchart.Charter, values common.Values) (map[string]string, error) {
		values["Capabilities"] = &common.Capabilities{APIVersions: common.VersionSet{"security.openshift.io/v1"}}
		return engine.Render(chart, values)
	}
	manifests, err := renderWith(t, render, "sidenote-table", "team-a", "")
	if err != nil {
		t.Fatalf("render chart: %v", err)
	}

	assertField(t, parseManifests(t, manifests)["Deployment /sidenote-table"], "spec.template.spec.securityContext",
		map[string]any{"runAsNonRoot": true, "seccompProfile": map[string]any{"type": "RuntimeDefault"}})
}

// TestTableSharding verifies that every event is routed to exactly one table server, for every number of shards.
func TestTableSharding(t *testing.T) {
	const (
		// sharedObjects counts the ServiceAccount, and the Secret of the routes.
		sharedObjects = 2
		broker        = "other"
		catalogURL    = "https://catalog.example.com/api?warehouse=company"
	)
	objectsPerShard := len(renderTable(t, "")) - sharedObjects

	for shards := 1; shards <= maxShards; shards++ {
		t.Run(fmt.Sprintf("%d shards", shards), func(t *testing.T) {
			values := fmt.Sprintf("{tables: %d, bucket: 's3://journal', catalog: '%s', broker: %s}",
				shards, catalogURL, broker)
			objects := renderTable(t, values)
			if got, want := len(objects), shards*objectsPerShard+sharedObjects; got != want {
				t.Errorf("got %d objects, want %d", got, want)
			}

			for _, firstDigit := range "0123456789abcdef" {
				agentInstance := string(firstDigit) + "5535dad"
				if got := matchingSubscribers(objects, broker, agentInstance); len(got) != 1 {
					t.Errorf("agentinstance %s: got subscribers %v, want exactly one", agentInstance, got)
				}
			}

			// Events from KServe's logger have no agentinstance. They go to the first shard.
			got := matchingSubscribers(objects, broker, "")
			if want := []string{"sidenote-table"}; !slices.Equal(got, want) {
				t.Errorf("no agentinstance: got subscribers %v, want %v", got, want)
			}

			for key, object := range objects {
				containers, ok := nestedField(object, "spec", "template", "spec", "containers").([]any)
				if !ok {
					continue
				}
				args := fmt.Sprint(nestedField(containers[0], "args"))
				if !strings.Contains(args, "--catalog="+catalogURL) {
					t.Errorf("%s: got args %s, want --catalog=%s", key, args, catalogURL)
				}
				shardsFlag := fmt.Sprintf("--tables=%d", shards)
				if got, want := strings.Contains(args, shardsFlag), shards > 1; got != want {
					t.Errorf("%s: args %s contain %s: got %t, want %t", key, args, shardsFlag, got, want)
				}
				// The command erase names the Deployment of a missing shard.
				_, suffix, _ := strings.Cut(fmt.Sprint(nestedField(object, "metadata", "name")), "sidenote-table-")
				if suffix == "" {
					suffix = "0"
				}
				if shardFlag := "--shard=" + suffix; strings.Contains(args, shardFlag) != (shards > 1) {
					t.Errorf("%s: got args %s, want %s if there are several shards", key, args, shardFlag)
				}
			}
		})
	}
}

// The Kafka Broker's controller applies a change only if DeepDerivative sees one (reconciler/trigger/v2/triggerv2.go in
// 1.23). That function ignores a removed field, and the removed end of a list.
func TestKafkaSeesEveryChangeOfFilters(t *testing.T) {
	filtersByCount := make(map[int]map[string]any)
	for count := 1; count <= maxShards; count++ {
		filtersByCount[count] = make(map[string]any)
		for key, object := range renderTable(t, fmt.Sprintf("{tables: %d, bucket: 's3://a', catalog: 'https://a'}", count)) {
			if object["kind"] == "Trigger" {
				filtersByCount[count][key] = nestedField(object, "spec", "filters")
			}
		}
		if got := len(filtersByCount[count]); got != count {
			t.Fatalf("got %d Triggers for %d servers", got, count)
		}
	}

	for from, oldFilters := range filtersByCount {
		for to, newFilters := range filtersByCount {
			for key, filters := range newFilters {
				old, existed := oldFilters[key]
				if existed && !cmp.Equal(filters, old) && equality.Semantic.DeepDerivative(filters, old) {
					t.Errorf("from %d to %d servers, %s keeps the filters %v in place of %v", from, to, key, old, filters)
				}
			}
		}
	}
}

// Recreating a Trigger would lose events, so each step of a move to another Broker must leave the other Trigger alone.
func TestMoveToAnotherBrokerKeepsTriggers(t *testing.T) {
	render := func(brokers string) objectSet {
		return renderTable(t, "{namespaces: [a, b], routes: {key: "+strings.Repeat("k", 32)+"}, broker: "+brokers+"}")
	}
	before, after := render("default"), render("durable")
	want := maps.Clone(before)
	maps.Copy(want, after)
	if len(want) != len(before)+2 {
		t.Fatalf("got %d objects with both Brokers and %d with one, want a further Trigger in each namespace",
			len(want), len(before))
	}

	if diff := cmp.Diff(want, render("[default, durable]")); diff != "" {
		t.Errorf("objects differ (-want, +got): %s", diff)
	}
}

func TestTableServersShareCatalogAndBucket(t *testing.T) {
	objects := renderTable(t, "{bucket: 's3://journal', catalog: 'https://catalog', tables: 2}")

	for _, name := range []string{"sidenote-table", "sidenote-table-1"} {
		container := nestedField(objects["Deployment /"+name], "spec", "template", "spec", "containers").([]any)[0]
		args := fmt.Sprint(nestedField(container, "args"))
		if !strings.Contains(args, "--bucket=s3://journal --catalog=https://catalog") {
			t.Errorf("%s: got args %s, want the bucket and the catalog", name, args)
		}
	}
}

func TestDrainingServerOnlyLosesItsTrigger(t *testing.T) {
	render := func(counts string) objectSet {
		return renderTable(t, "{bucket: 's3://journal', catalog: 'https://catalog', routes: {enabled: false}, "+counts+"}")
	}
	want := render("tables: 3")
	isTrigger := func(key string) bool { return strings.HasPrefix(key, "Trigger ") }
	for key := range want {
		if isTrigger(key) {
			delete(want, key)
		}
	}
	for key, object := range render("tables: 2") {
		if isTrigger(key) {
			want[key] = object
		}
	}
	if diff := cmp.Diff(want, render("tables: 2, drainingTables: 1")); diff != "" {
		t.Errorf("objects differ (-want, +got): %s", diff)
	}
}

func TestEveryTableServerGetsTrino(t *testing.T) {
	const trino = "https://sidenote@trino.example.com:8443/company"
	objects := renderTable(t, fmt.Sprintf("{trino: %q, bucket: 's3://b', catalog: 'https://catalog', tables: 2, "+
		"extraEnvFrom: [{secretRef: {name: login}}]}", trino))

	for _, name := range []string{"sidenote-table", "sidenote-table-1"} {
		container := nestedField(objects["Deployment /"+name], "spec", "template", "spec", "containers").([]any)[0]
		hasFlag := slices.Contains(nestedField(container, "args").([]any), any("--trino="+trino))
		if !hasFlag || !strings.Contains(fmt.Sprint(nestedField(container, "envFrom")), "login") {
			t.Errorf("%s: got %v, want --trino and the Secret", name, container)
		}
	}
}

func TestTableSinkValues(t *testing.T) {
	const sink = "http://broker-ingress.knative-eventing.svc/{namespace}/default"
	objects := renderTable(t, fmt.Sprintf("{sink: %q, exchangeEvents: true, drift: {interval: 15m}}", sink))

	pod := nestedField(objects["Deployment /sidenote-table"], "spec", "template", "spec")
	args := nestedField(nestedField(pod, "containers").([]any)[0], "args").([]any)
	for _, want := range []any{"--sink=" + sink, "--exchange-events", "--drift-interval=15m"} {
		if !slices.Contains(args, want) {
			t.Errorf("got args %v, want %s", args, want)
		}
	}

	// The table server must be able to reach the sink.
	policy := nestedField(objects["NetworkPolicy /sidenote-table"], "spec")
	if policy == nil || strings.Contains(strings.ToLower(fmt.Sprint(policy)), "egress") {
		t.Errorf("got the NetworkPolicy %v, want one that does not restrict egress", policy)
	}
}

func TestTableChartRejectsInvalidValues(t *testing.T) {
	tests := map[string]string{
		"shards without a catalog":  "{tables: 2, bucket: 's3://journal'}",
		"shards without a bucket":   "{tables: 2, catalog: 'https://catalog.example.com'}",
		"shards without a Broker":   "{tables: 2, bucket: 's3://journal', catalog: 'https://catalog.example.com', broker: ''}",
		"too many shards":           "tables: 17",
		"short route key":           "routes: {key: guessable}",
		"route without a namespace": "routes: {namespaces: {central: []}}",
		"route with a pattern":      "routes: {namespaces: {central: ['team-*']}}",
		"route with a line break":   `routes: {namespaces: {"a\nb": [team-a]}}`,
		"no routes":                 "routes: null",
		"sink without a scheme":     "sink: broker",
		"drift interval in days":    "drift: {interval: 1d}",
		"unknown key":               "table: 1",
		"misspelled storage class":  "persistence: {storageClassName: fast}",
		"misspelled tag":            "image: {version: v1}",
		"misspelled annotations":    "serviceAccount: {annotation: {a: b}}",
		"misspelled limits":         "resources: {limit: {memory: 2Gi}}",
		"annotations of nothing":    "serviceAccount: {create: false, annotations: {a: b}}",
		"a label of the selector":   "podLabels: {app: mine}",
		"a label that is no string": "podLabels: {azure.workload.identity/use: true}",
	}
	for name, values := range tests {
		t.Run(name, func(t *testing.T) {
			if manifests, err := renderChart(t, "sidenote-table", "team-a", values); err == nil {
				t.Errorf("got manifests, want an error:\n%s", manifests)
			}
		})
	}
}

func TestTablePodValues(t *testing.T) {
	objects := renderTable(t, `
tables: 2
bucket: s3://journal
catalog: https://catalog
routes: {enabled: false}
image: {pullPolicy: Always}
imagePullSecrets: [{name: pull}]
serviceAccount: {name: logs, annotations: {role: writer}}
persistence: {size: 50Gi, storageClass: fast}
resources: {limits: {memory: 2Gi}}
podLabels: {identity: "true"}
podAnnotations: {mesh: "off"}
nodeSelector: {pool: infra}
tolerations: [{key: infra}]
affinity: {nodeAffinity: {}}
priorityClassName: high
extraArgs: ["--redact=a,b"]
extraEnv: [{name: A, value: b}]
extraContainers: [{name: proxy, image: proxy}]
extraVolumes: [{name: ca, configMap: {name: ca}}]
extraVolumeMounts: [{name: ca, mountPath: /ca}]
`)
	assertField(t, objects["ServiceAccount /logs"], "metadata.annotations.role", "writer")
	for _, name := range []string{"sidenote-table", "sidenote-table-1"} {
		claim := nestedField(objects["PersistentVolumeClaim /"+name], "spec")
		pod := nestedField(objects["Deployment /"+name], "spec", "template")
		containers := nestedField(pod, "spec", "containers").([]any)
		last := func(list any) any { return list.([]any)[len(list.([]any))-1] }

		assertField(t, claim, "storageClassName", "fast")
		assertField(t, claim, "resources.requests.storage", "50Gi")
		assertField(t, pod, "metadata.labels.identity", "true")
		assertField(t, pod, "metadata.labels.app", name)
		assertField(t, pod, "metadata.annotations.mesh", "off")
		assertField(t, pod, "spec.serviceAccountName", "logs")
		assertField(t, pod, "spec.imagePullSecrets", []any{map[string]any{"name": "pull"}})
		assertField(t, pod, "spec.nodeSelector.pool", "infra")
		assertField(t, pod, "spec.tolerations", []any{map[string]any{"key": "infra"}})
		assertField(t, pod, "spec.affinity.nodeAffinity", map[string]any{})
		assertField(t, pod, "spec.priorityClassName", "high")
		assertField(t, last(nestedField(pod, "spec", "volumes")), "configMap.name", "ca")
		assertField(t, last(containers), "name", "proxy")
		assertField(t, containers[0], "imagePullPolicy", "Always")
		assertField(t, containers[0], "resources.limits.memory", "2Gi")
		assertField(t, containers[0], "resources.requests.cpu", "50m")
		assertField(t, last(nestedField(containers[0], "env")), "name", "A")
		assertField(t, last(nestedField(containers[0], "volumeMounts")), "mountPath", "/ca")
		if got := last(nestedField(containers[0], "args")); got != "--redact=a,b" {
			t.Errorf("%s: got the last argument %q, want the extra one", name, got)
		}
	}
}

func TestTableUsesAnExistingServiceAccount(t *testing.T) {
	objects := renderTable(t, "serviceAccount: {create: false, name: mine}")
	assertField(t, objects["Deployment /sidenote-table"], "spec.template.spec.serviceAccountName", "mine")
	if account := objects["ServiceAccount /mine"]; account != nil {
		t.Errorf("got %v, want no service account", account)
	}
}

func TestTableImage(t *testing.T) {
	for values, want := range map[string]string{
		"{registry: mirror/copies}":           "mirror/copies/sidenote-table:" + imageVersion,
		"{repository: mirror/table}":          "mirror/table:" + imageVersion,
		"{tag: v0.2.0}":                       releaseRegistry + "/sidenote-table:v0.2.0",
		"{repository: mine/table, tag: test}": "mine/table:test",
	} {
		pod := nestedField(renderTable(t, "image: "+values)["Deployment /sidenote-table"], "spec", "template", "spec")
		assertField(t, nestedField(pod, "containers").([]any)[0], "image", want)
	}
}

// TestEveryShardIsScraped verifies that the PodMonitor selects the pod of each shard, and one of its ports.
func TestEveryShardIsScraped(t *testing.T) {
	monitor := parseManifests(t, releaseManifests(t, "monitoring"))["PodMonitor sidenote-system/sidenote-table"]
	selector, _ := nestedField(monitor, "spec", "selector", "matchLabels").(map[string]any)
	endpoints, _ := nestedField(monitor, "spec", "podMetricsEndpoints").([]any)
	if len(selector) == 0 || len(endpoints) != 1 {
		t.Fatalf("got PodMonitor %v, want one with a selector and one endpoint", monitor)
	}

	objects := renderTable(t, "{tables: 2, bucket: 's3://journal', catalog: 'https://catalog.example.com'}")
	for _, name := range []string{"sidenote-table", "sidenote-table-1"} {
		pod := nestedField(objects["Deployment /"+name], "spec", "template")
		for label, want := range selector {
			if got := nestedField(pod, "metadata", "labels", label); got != want {
				t.Errorf("%s: got label %s=%v, want %v", name, label, got, want)
			}
		}
		container := nestedField(pod, "spec", "containers").([]any)[0]
		port := nestedField(container, "ports").([]any)[0]
		assertField(t, port, "name", nestedField(endpoints[0], "port"))
	}
}

// TestTableForMultipleNamespaces verifies that each source namespace gets a Trigger for each shard.
func TestTableForMultipleNamespaces(t *testing.T) {
	objects := renderTable(t, "{namespaces: [team-a, team-b], tables: 2, bucket: 's3://journal', catalog: 'https://catalog.example.com'}")

	got := make(map[string]string)
	for key, object := range objects {
		if object["kind"] == "Trigger" {
			ref := nestedField(object, "spec", "subscriber", "ref")
			got[key] = fmt.Sprintf("%v/%v", nestedField(ref, "namespace"), nestedField(ref, "name"))
		}
	}

	want := map[string]string{
		"Trigger team-a/sidenote-table":   "team-a/sidenote-table",
		"Trigger team-a/sidenote-table-1": "team-a/sidenote-table-1",
		"Trigger team-b/sidenote-table":   "team-a/sidenote-table",
		"Trigger team-b/sidenote-table-1": "team-a/sidenote-table-1",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("subscribers by Trigger (-want, +got): %s", diff)
	}
}

// matchingSubscribers returns the subscribers of the Broker's Triggers that match an event with the given agentinstance
// attribute. An empty agentInstance stands for an event without the attribute.
func matchingSubscribers(objects objectSet, broker, agentInstance string) []string {
	var subscribers []string
	for _, object := range objects {
		if object["kind"] != "Trigger" || nestedField(object, "spec", "broker") != broker {
			continue
		}
		filters, _ := nestedField(object, "spec", "filters").([]any)
		filteredOut := slices.ContainsFunc(filters, func(filter any) bool {
			return !filterMatches(filter, agentInstance)
		})
		if !filteredOut {
			subscribers = append(subscribers, nestedField(object, "spec", "subscriber", "ref", "name").(string))
		}
	}
	return subscribers
}

// filterMatches evaluates the Trigger filters that the chart renders: "any" of several prefixes of agentinstance, or
// "not" of such a filter, or the filter that matches everything.
func filterMatches(filter any, agentInstance string) bool {
	if nestedField(filter, "cesql") == "EXISTS type" {
		return true
	}
	if negatedFilter := nestedField(filter, "not"); negatedFilter != nil {
		return !filterMatches(negatedFilter, agentInstance)
	}
	return slices.ContainsFunc(nestedField(filter, "any").([]any), func(prefixFilter any) bool {
		prefix := nestedField(prefixFilter, "prefix", "agentinstance").(string)
		return agentInstance != "" && strings.HasPrefix(agentInstance, prefix)
	})
}
