/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package frozen

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/zap"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/cli"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tablecmd"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// describeDocumented describes the interfaces that lose a part only with an upgrade step.
func describeDocumented(t *testing.T) description {
	d := make(description)
	d.addFlags()
	d.addMetrics(t)
	d.addAPI(t)
	d.addOutput(t)
	d.addExports(t)
	d.addChartValues(t)
	d.addCRDDetails(t)
	d.addTaggedKeys("setting ", "yaml", reflect.TypeFor[agentconfig.Document]())

	for _, name := range findAll(t, "config/monitoring/rules.yaml", `- alert: (\w+)`) {
		d.add("alert %s", name)
	}
	d.add("configmap %s", config.AgentConfigName)
	for _, key := range findAll(t, "pkg/apis/config/agent.go", `\.As\w*\("([a-z-]+)"`) {
		d.add("%s %s", config.AgentConfigName, key)
	}
	for _, name := range findAll(t, "pkg/apis/bindings/register.go", `AnnotationKey += GroupName \+ "(.+)"`) {
		d.add("annotation %s%s", bindings.GroupName, name)
	}
	return d
}

func (d description) addFlags() {
	agentconfig.FlagSet().VisitAll(func(f *flag.Flag) { d.add("flag agent --%s", f.Name) })

	// The commands have the flags of a backend if it is set. None is called.
	var backends tablecmd.Backends
	for _, backend := range reflect.ValueOf(&backends).Elem().Fields() {
		if backend.Kind() == reflect.Func {
			backend.Set(reflect.MakeFunc(backend.Type(), nil))
		}
	}
	for _, root := range []*cobra.Command{
		cli.NewCommand("", io.Discard, io.Discard), tablecmd.NewRootCommand("", backends, io.Discard, io.Discard),
	} {
		for _, command := range root.Commands() {
			d.add("command %s", command.CommandPath())
			command.Flags().VisitAll(func(f *pflag.Flag) {
				d.add("flag %s --%s", command.CommandPath(), f.Name)
				if f.Shorthand != "" {
					d.add("flag %s -%s", command.CommandPath(), f.Shorthand)
				}
			})
		}
	}
}

// addMetrics takes the metrics of the control plane and the table server from their generated pages, which make verify
// holds to the code.
func (d description) addMetrics(t *testing.T) {
	for _, metric := range admin.Metrics {
		d.addMetric(metric.Name, metric.Type, metric.Label)
	}
	for _, page := range []string{"docs/reference/metrics.md", "docs/table/metrics.md"} {
		_, text, hasSidecar := strings.Cut(readFile(t, root+page), "## Controllers and webhook")
		if !hasSidecar {
			text = readFile(t, root+page)
		}
		for line := range strings.Lines(text) {
			if !strings.HasPrefix(line, "| `sidenote_") {
				continue
			}
			// The last cell is the description, and only some tables have a column of labels.
			cells := strings.Split(strings.ReplaceAll(line, "`", ""), " | ")
			d.addMetric(strings.TrimPrefix(cells[0], "| "), cells[1], strings.Join(cells[2:len(cells)-1], ""))
		}
	}
}

func (d description) addMetric(name, metricType, labels string) {
	d.add("metric %s %s", name, metricType)
	for label := range strings.FieldsSeq(strings.ReplaceAll(labels, ",", " ")) {
		d.add("metric-label %s %s", name, label)
	}
}

// addAPI adds the operations of openapi.yaml that the server has. The tests of package api hold the options and the
// responses to that document.
func (d description) addAPI(t *testing.T) {
	type parameter struct {
		Name string
		Ref  string `json:"$ref"`
	}
	type response struct {
		Content map[string]struct{ Schema any }
	}
	var document struct {
		Paths map[string]map[string]struct {
			Parameters []parameter
			Responses  map[string]response
		}
		Components struct {
			Parameters map[string]parameter
			Responses  map[string]response
			Schemas    map[string]any
		}
	}
	check(t, yaml.Unmarshal([]byte(readFile(t, root+"pkg/inferencetable/server/api/openapi.yaml")), &document))

	server := api.NewServer(nil, nil, zap.NewNop())
	for path, operations := range document.Paths {
		// No route takes this method, so the answer lists the others.
		recorder := httptest.NewRecorder()
		server.ServeHTTP(recorder, httptest.NewRequestWithContext(t.Context(), http.MethodTrace, api.Prefix+path, nil))
		for method, operation := range operations {
			method = strings.ToUpper(method)
			if !strings.Contains(recorder.Header().Get("Allow"), method) {
				continue
			}
			d.add("route %s %s%s", method, api.Prefix, path)
			for _, p := range operation.Parameters {
				name := cmp.Or(p.Name, document.Components.Parameters[filepath.Base(p.Ref)].Name)
				d.add("parameter %s %s%s %s", method, api.Prefix, path, name)
			}
			for status, response := range operation.Responses {
				for _, content := range response.Content {
					d.addProperties(fmt.Sprintf("response-key %s %s%s %s ", method, api.Prefix, path, status), content.Schema)
				}
			}
		}
	}
	for name, response := range document.Components.Responses {
		for _, content := range response.Content {
			d.addProperties("response-key "+name+" ", content.Schema)
		}
	}
	for name, schema := range document.Components.Schemas {
		d.addProperties("api-key "+name+" ", schema)
	}
}

// addProperties adds the path of each property in a JSON schema.
func (d description) addProperties(prefix string, schema any) {
	node, _ := schema.(map[string]any)
	properties, _ := node["properties"].(map[string]any)
	for name, child := range properties {
		d.add("%s.%s", prefix, name)
		d.addProperties(prefix+"."+name, child)
	}
	if items, isArray := node["items"]; isArray {
		d.addProperties(prefix+"[]", items)
	}
	propertyNames, _ := node["propertyNames"].(map[string]any)
	names, _ := propertyNames["enum"].([]any)
	for _, name := range names {
		d.add("%s.%s", prefix, name)
	}
}

func (d description) addChartValues(t *testing.T) {
	for _, file := range glob(t, "charts/*/values.yaml") {
		var values any
		check(t, yaml.Unmarshal([]byte(readFile(t, file)), &values))
		d.addValueKeys("chart-value "+filepath.Base(filepath.Dir(file))+" ", values)
	}
}

// addValueKeys adds the path of each key in a decoded JSON value.
func (d description) addValueKeys(prefix string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for key, child := range value {
			d.add("%s.%s", prefix, key)
			d.addValueKeys(prefix+"."+key, child)
		}
	case []any:
		for _, child := range value {
			d.addValueKeys(prefix+"[]", child)
		}
	}
}

// addTaggedKeys adds the path of each key that the struct tags of a type name. A setting that the fragment of KServe's
// URL may set gets a second line.
func (d description) addTaggedKeys(prefix, tag string, goType reflect.Type, outer ...reflect.Type) {
	if slices.Contains(outer, goType) {
		return
	}
	outer = append(outer, goType)
	switch kind := goType.Kind(); {
	case kind == reflect.Pointer:
		d.addTaggedKeys(prefix, tag, goType.Elem(), outer...)
	case kind == reflect.Slice || kind == reflect.Map:
		d.addTaggedKeys(prefix+"[]", tag, goType.Elem(), outer...)
	case kind == reflect.Struct:
		for _, field := range reflect.VisibleFields(goType) {
			name, _, _ := strings.Cut(field.Tag.Get(tag), ",")
			if name == "" || name == "-" {
				continue
			}
			d.add("%s.%s", prefix, name)
			if field.Tag.Get("url") == "yes" {
				d.add("fragment-%s.%s", prefix, name)
			}
			d.addTaggedKeys(prefix+"."+name, tag, field.Type, outer...)
		}
	}
}
