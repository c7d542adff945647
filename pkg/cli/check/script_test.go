/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"
	jsonpatch "github.com/evanphx/json-patch/v5"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/cli/check"
	"github.com/sidenote-dev/sidenote/pkg/cli/list"
	"github.com/sidenote-dev/sidenote/pkg/cli/preview"
	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
)

// scriptTime is the time of every check.
var scriptTime = time.Date(2026, 12, 26, 12, 0, 0, 0, time.UTC)

// TestScripts runs the files in testdata/scripts. Run it with -rewrite to update their output. The commands are:
//
//	load FILE...           replace the cluster with the objects of testdata/objects/FILE.yaml
//	apply                  create the objects of the input, or merge them into existing ones
//	patch KIND NAME        merge the input into an object
//	delete KIND NAME       delete an object
//	copy NAME COUNT        copy every object whose name starts with NAME, as NAME1, NAME2 and so on
//	version VERSION        set the version of Kubernetes
//	uninstall GROUP...     remove API groups
//	unserve PATH...        remove the resources whose path, such as /apis/apps/v1/deployments, ends like this
//	misroute PATH...       answer 404 for them, although discovery lists them
//	forbid RESOURCE...     deny reading resources, such as pods or pods/portforward
//	role view|edit         give the user only this role in the namespace demo
//	serve POD PORT PATH    answer with the input on the pods whose names start with POD; a /status without settings
//	                       gets the usual ones; the text after a line "later" is the answer from the fourth second of a check
//	log POD                set the log of a pod
//	locate                 print the namespaces of the tables of demo, and why there may be more
//	list                   print the models of all namespaces; n=NAMESPACE, l=LABEL and json are the command's flags,
//	                       and rules prints only the keys rules and unenforced
//	preview                print what the bindings of the input would change, and the exit status; it takes l=LABEL
//	status                 print the exit status of a check, which takes max-pods=N
//	check [NAME]           print the report; n=NAMESPACE, trigger=NAME, max-pods=N and json are the command's flags,
//	                       and from=STEP and to=STEP print only those steps, without the summary
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, file string) {
		cluster := newScriptedCluster(t)
		datadriven.RunTest(t, file, func(t *testing.T, d *datadriven.TestData) string {
			var args []string
			for _, arg := range d.CmdArgs {
				if len(arg.Vals) == 0 {
					args = append(args, arg.Key)
				}
			}

			switch d.Cmd {
			case "load":
				cluster = newScriptedCluster(t, args...)
			case "apply":
				cluster.apply(t, d.Input)
			case "patch":
				cluster.merge(t, cluster.find(t, args[0], args[1]), d.Input)
			case "delete":
				delete(cluster.objects, cluster.find(t, args[0], args[1]))
			case "copy":
				count, err := strconv.Atoi(args[1])
				mustSucceed(t, err)
				cluster.copy(t, args[0], count)
			case "version":
				cluster.version = args[0]
			case "uninstall":
				cluster.uninstalled = append(cluster.uninstalled, args...)
			case "unserve":
				cluster.unserved = append(cluster.unserved, args...)
			case "misroute":
				cluster.misrouted = append(cluster.misrouted, args...)
			case "forbid":
				cluster.forbidden = append(cluster.forbidden, args...)
			case "role":
				cluster.isTenant = true
				if args[0] == "view" {
					cluster.forbidden = append(cluster.forbidden, "pods/portforward")
				}
			case "serve":
				cluster.serve(t, args[0], args[1], args[2], d.Input)
			case "log":
				cluster.objects[cluster.find(t, "Pod", args[0])+"/log"] = []byte(d.Input)
			case "locate":
				podReads := cluster.podReads.Load()
				found, err := check.LocateTables(t.Context(), cluster, "demo")
				mustSucceed(t, err)
				if cluster.podReads.Load() != podReads {
					d.Fatalf(t, "a pod was contacted")
				}
				return fmt.Sprintf("tables: %v, gap: %v", found.Namespaces, found.Gap)
			case "list":
				return runScriptedList(t, cluster, d)
			case "preview":
				return runScriptedPreview(t, cluster, d)
			case "status":
				var snapshot *check.Snapshot
				var err error
				options := check.Options{Namespace: "demo"}
				d.MaybeScanArgs(t, "max-pods", &options.MaxPods)
				synctest.Test(t, func(t *testing.T) { snapshot, err = check.Collect(t.Context(), cluster, options, scriptTime) })
				mustSucceed(t, err)
				return strconv.Itoa(exitstatus.Of(check.Run(snapshot).Err()))
			case "check":
				return runScriptedCheck(t, cluster, d, args)
			default:
				d.Fatalf(t, "unknown command %q", d.Cmd)
			}
			return ""
		})
	})
}

func runScriptedCheck(t *testing.T, cluster check.Cluster, d *datadriven.TestData, args []string) string {
	options := check.Options{Namespace: "demo"}
	d.MaybeScanArgs(t, "n", &options.Namespace)
	d.MaybeScanArgs(t, "trigger", &options.Triggers)
	d.MaybeScanArgs(t, "max-pods", &options.MaxPods)
	if len(args) > 0 && args[0] != "json" {
		options.Name = args[0]
	}
	var snapshot *check.Snapshot
	var err error
	// Collect may wait for an event that is in transit.
	synctest.Test(t, func(t *testing.T) { snapshot, err = check.Collect(t.Context(), cluster, options, scriptTime) })
	if err != nil {
		return "error: " + err.Error()
	}
	report := check.Run(snapshot)

	steps := check.Steps()
	from, to := string(steps[0]), string(steps[len(steps)-1])
	d.MaybeScanArgs(t, "from", &from)
	d.MaybeScanArgs(t, "to", &to)
	shown := steps[slices.Index(steps, check.Step(from)) : slices.Index(steps, check.Step(to))+1]
	report.Results = slices.DeleteFunc(report.Results, func(r check.Result) bool {
		return !slices.Contains(shown, r.Step)
	})
	if report.Status == check.Failure && report.Count(check.Failure) == 0 {
		report.Status = check.Skipped // The failure is in a step that is not shown.
	}

	if d.HasArg("json") {
		encoded, err := json.MarshalIndent(report, "", "  ")
		mustSucceed(t, err)
		return string(encoded)
	}
	var out strings.Builder
	mustSucceed(t, report.WriteText(&out))
	lines, summary, _ := strings.Cut(out.String(), "\n\n")
	lines = strings.ReplaceAll(lines, "https://github.com/sidenote-dev/sidenote/blob/main/docs/guides/", "")
	if len(shown) < len(steps) {
		return lines
	}
	return lines + "\n" + summary
}

func runScriptedList(t *testing.T, cluster *scriptedCluster, d *datadriven.TestData) string {
	var options list.Options
	var selector string
	d.MaybeScanArgs(t, "n", &options.Namespace)
	d.MaybeScanArgs(t, "l", &selector)
	var err error
	options.Selector, err = labels.Parse(selector)
	mustSucceed(t, err)

	podReads := cluster.podReads.Load()
	inventory, err := list.Models(t.Context(), cluster, options, scriptTime)
	if err != nil {
		return "error: " + err.Error()
	}
	if cluster.podReads.Load() != podReads {
		d.Fatalf(t, "a pod was contacted")
	}
	if d.HasArg("rules") {
		byName := make(map[string]any)
		for _, item := range inventory.Items {
			byName[item.Resource+"/"+item.Name] = map[string]any{"rules": item.Rules, "unenforced": item.Unenforced}
		}
		encoded, err := yaml.Marshal(byName)
		mustSucceed(t, err)
		return string(encoded)
	}
	if d.HasArg("json") {
		encoded, err := json.MarshalIndent(inventory, "", "  ")
		mustSucceed(t, err)
		return string(encoded)
	}
	var out strings.Builder
	mustSucceed(t, inventory.WriteText(&out, options.Namespace == ""))
	return out.String() + strings.Join(inventory.Gaps, "\n")
}

func runScriptedPreview(t *testing.T, cluster *scriptedCluster, d *datadriven.TestData) string {
	var label string
	d.MaybeScanArgs(t, "l", &label)
	selector, err := labels.Parse(label)
	mustSucceed(t, err)

	bindings, err := preview.ReadBindings(strings.NewReader(d.Input), "demo")
	if err != nil {
		return "error: " + err.Error()
	}
	result, err := preview.Bindings(t.Context(), cluster, bindings, selector)
	if err != nil {
		return "error: " + err.Error()
	}
	var out strings.Builder
	mustSucceed(t, result.WriteText(&out))
	return fmt.Sprintf("%sstatus %d: %v", &out, exitstatus.Of(result.Err()), result.Err())
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// scriptedCluster is an API server in memory.
type scriptedCluster struct {
	// objects has the JSON of each object by its path.
	objects map[string][]byte
	// responses has the answers of pods by the start of their name, port and path.
	responses           map[[3]string]string
	version             string
	uninstalled         []string
	unserved, misrouted []string
	forbidden           []string
	isTenant            bool

	apiReads, podReads atomic.Int64
}

func newScriptedCluster(t *testing.T, files ...string) *scriptedCluster {
	c := &scriptedCluster{objects: make(map[string][]byte), responses: make(map[[3]string]string)}
	c.version = "v1.35.6"
	for _, file := range files {
		documents, err := os.ReadFile("testdata/objects/" + file + ".yaml")
		mustSucceed(t, err)
		c.apply(t, string(documents))
	}
	return c
}

func (c *scriptedCluster) apply(t *testing.T, documents string) {
	for document := range strings.SplitSeq(documents, "\n---\n") {
		var meta metav1.PartialObjectMetadata
		mustSucceed(t, yaml.Unmarshal([]byte(document), &meta))

		key := "/api/v1"
		if meta.APIVersion != "v1" {
			key = "/apis/" + meta.APIVersion
		}
		if meta.Namespace != "" {
			key += "/namespaces/" + meta.Namespace
		}
		c.merge(t, path.Join(key, plural(meta.Kind), meta.Name), document)
	}
}

func plural(kind string) string {
	return strings.ToLower(strings.Replace(kind, "Policy", "Policie", 1)) + "s"
}

func (c *scriptedCluster) merge(t *testing.T, key, document string) {
	object, err := yaml.YAMLToJSON([]byte(document))
	mustSucceed(t, err)
	if existing := c.objects[key]; existing != nil {
		object, err = jsonpatch.MergePatch(existing, object)
		mustSucceed(t, err)
	}
	c.objects[key] = object
}

// find returns the path of an object. If several groups have it, the first in alphabetical order wins.
func (c *scriptedCluster) find(t *testing.T, kind, name string) string {
	for _, key := range slices.Sorted(maps.Keys(c.objects)) {
		if strings.HasSuffix(key, "/"+plural(kind)+"/"+name) {
			return key
		}
	}
	t.Fatalf("there is no %s %s", kind, name)
	return ""
}

func (c *scriptedCluster) copy(t *testing.T, name string, count int) {
	for key, object := range maps.Clone(c.objects) {
		for i := 1; i <= count && strings.HasPrefix(path.Base(key), name); i++ {
			c.apply(t, strings.ReplaceAll(string(object), name, name+strconv.Itoa(i)))
		}
	}
}

// serve sets the answer of the pods whose names start with pod. Every agent reports its settings, so a status that
// has none gets the settings of the models in testdata/objects.
func (c *scriptedCluster) serve(t *testing.T, pod, port, podPath, response string) {
	if podPath == "/status" && !strings.Contains(response, `"settings"`) {
		const settings = `{"settings": {"source": "dynamic", "mode": "all", "payload": "All", "metadata": ["team"]}}`
		merged, err := jsonpatch.MergePatch([]byte(response), []byte(settings))
		mustSucceed(t, err)
		response = string(merged)
	}
	c.responses[[3]string{pod, port, podPath}] = response
}

func (c *scriptedCluster) Get(ctx context.Context, apiPath string, query url.Values, into any) error {
	c.apiReads.Add(1)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	body, err := c.get(apiPath, query)
	if err != nil {
		return err
	}
	if raw, isRaw := into.(*[]byte); isRaw {
		*raw = body
		return nil
	}
	return json.Unmarshal(body, into)
}

func hasAnySuffix(text string, suffixes []string) bool {
	return slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(text, suffix) })
}

// discover returns the resources of a group's version, as far as a script can remove them.
func (c *scriptedCluster) discover(apiPath string) ([]byte, error) {
	var list metav1.APIResourceList
	for _, name := range []string{"services", "deployments", "llminferenceservices", "clusterloggerbindings"} {
		if !hasAnySuffix(apiPath+"/"+name, c.unserved) {
			list.APIResources = append(list.APIResources, metav1.APIResource{Name: name})
		}
	}
	return json.Marshal(list)
}

func (c *scriptedCluster) get(apiPath string, query url.Values) ([]byte, error) {
	if hasAnySuffix(strings.Replace(apiPath, "/namespaces/demo/", "/", 1), slices.Concat(c.unserved, c.misrouted)) {
		return nil, apierrors.NewGenericServerResponse(http.StatusNotFound, "GET", schema.GroupResource{}, "", "", 0, false)
	}
	switch apiPath {
	case "/version":
		return json.Marshal(map[string]string{"gitVersion": c.version})
	case "/apis":
		var list metav1.APIGroupList
		for group, versions := range map[string]string{
			"apps": "v1", "discovery.k8s.io": "v1", "networking.k8s.io": "v1", "bindings.sidenote.dev": "v1beta1",
			"serving.kubeflow.org": "v1beta1", "serving.knative.dev": "v1", "eventing.knative.dev": "v1",
			"messaging.knative.dev": "v1", "serving.kserve.io": "v1beta1 v1alpha2 v1alpha1",
		} {
			described := metav1.APIGroup{Name: group}
			for version := range strings.FieldsSeq(versions) {
				described.Versions = append(described.Versions, metav1.GroupVersionForDiscovery{Version: version})
			}
			if !slices.Contains(c.uninstalled, group) {
				list.Groups = append(list.Groups, described)
			}
		}
		return json.Marshal(list)
	}

	// The path is /api/v1 or /apis/GROUP/VERSION, then [namespaces/NAMESPACE/]RESOURCE[/NAME].
	segments := strings.Split(strings.Replace(apiPath, "/api/", "/apis//", 1), "/")
	group, rest := segments[2], segments[4:]
	if len(rest) == 0 {
		return c.discover(apiPath)
	}
	prefix := strings.TrimSuffix(apiPath, path.Join(rest...))
	isInDemo := len(rest) > 1 && rest[0] == "namespaces" && rest[1] == "demo"
	if len(rest) > 2 {
		prefix += path.Join(rest[:2]...) + "/"
		rest = rest[2:]
	}

	resource := schema.GroupResource{Group: group, Resource: rest[0]}
	switch object := c.objects[apiPath]; {
	case slices.Contains(c.forbidden, resource.Resource), slices.Contains(c.forbidden, resource.String()),
		c.isTenant && (!isInDemo || slices.Contains(c.uninstalled, group)):
		return nil, apierrors.NewForbidden(resource, "", errors.New("by the script"))
	case slices.Contains(c.uninstalled, group), len(rest) > 1 && object == nil:
		return nil, apierrors.NewNotFound(resource, "")
	case len(rest) > 1:
		return object, nil
	default:
		return c.list(prefix, resource.Resource, query)
	}
}

func (c *scriptedCluster) list(prefix, resource string, query url.Values) ([]byte, error) {
	labelSelector, labelErr := labels.Parse(query.Get("labelSelector"))
	fieldSelector, fieldErr := fields.ParseSelector(query.Get("fieldSelector"))
	if err := errors.Join(labelErr, fieldErr); err != nil {
		return nil, err
	}

	var items [][]byte
	for _, key := range slices.Sorted(maps.Keys(c.objects)) {
		if !strings.HasPrefix(key, prefix) || path.Base(path.Dir(key)) != resource {
			continue
		}
		var meta metav1.PartialObjectMetadata
		if err := json.Unmarshal(c.objects[key], &meta); err != nil {
			return nil, err
		}
		hasName := fieldSelector.Matches(fields.Set{"metadata.name": meta.Name})
		if hasName && labelSelector.Matches(labels.Set(meta.Labels)) {
			items = append(items, c.objects[key])
		}
	}
	return fmt.Appendf(nil, `{"items": [%s]}`, bytes.Join(items, []byte(","))), nil
}

func (c *scriptedCluster) GetFromPod(_ context.Context, _, pod string, port int, podPath string) ([]byte, error) {
	c.podReads.Add(1)
	if slices.Contains(c.forbidden, "pods/portforward") {
		return nil, apierrors.NewForbidden(schema.GroupResource{Resource: "pods"}, pod, errors.New("by the script"))
	}
	for end := len(pod); end > 0; end-- {
		if response, isServed := c.responses[[3]string{pod[:end], strconv.Itoa(port), podPath}]; isServed {
			response, later, changes := strings.Cut(response, "\nlater\n")
			// The clock of synctest starts at a full minute.
			if changes && time.Now().Second() >= 3 {
				response = later
			}
			return []byte(response), nil
		}
	}
	return nil, syscall.ECONNREFUSED
}
