/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"regexp"
	"strings"
	"unicode"

	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/egress"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// curl returns a command that repeats a request. Nothing in the request can become another command.
func (p *page) curl(x *table.Exchange) string {
	odd := func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }
	quoted := func(text string) string {
		text = strings.Map(func(r rune) rune {
			if odd(r) {
				return -1
			}
			return r
		}, text)
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	address := p.address(x)
	if to, err := egress.ParseBaseURL(address); err == nil {
		address = egress.JoinPath(to, inURL.Replace(x.Path))
	}
	command := "curl " + quoted(address)
	if x.RequestType != "" {
		command += " -H " + quoted("Content-Type: "+x.RequestType)
	}
	const most = 100_000 // Linux takes 128 KiB in an argument.
	body := x.Request + string(x.RequestBinary)
	switch {
	case body == "":
		return command
	case len(body) > maxShown:
		return command + " --data-binary @body"
	case len(body) <= most && len(x.RequestBinary) == 0 && !strings.ContainsFunc(body, odd):
		return command + " --data-raw " + quoted(body)
	}
	return "base64 -d <<'.' | " + command + " --data-binary @-\n" + base64.StdEncoding.EncodeToString([]byte(body)) + "\n.\n"
}

// address returns where the model of an exchange takes requests.
func (p *page) address(x *table.Exchange) string {
	if p.Address != nil {
		return p.Address(x)
	}
	name := x.Source
	if strings.Contains(name, "/") { // KServe's logger gives an address within the pod.
		name = x.Service
	}
	// Senders of events write both. With ".svc" the host is one of the cluster, whatever they are.
	if !label.MatchString(name) || !label.MatchString(x.Namespace) {
		return "http://my-model"
	}
	return "http://" + name + "." + x.Namespace + ".svc"
}

// label is a part of a host's name.
var label = regexp.MustCompile(`^[a-z0-9-]+$`)

// inURL encodes what curl would take for a pattern, or for the end of the address.
var inURL = strings.NewReplacer(" ", "%20", "[", "%5B", "]", "%5D", "{", "%7B", "}", "%7D")

// trigger shows the filter as a Trigger, which sends the same events to a subscriber.
func (p *page) trigger(w http.ResponseWriter, r *http.Request, v view) {
	text, err := yaml.Marshal(triggerOf(v.Filter))
	if err != nil {
		p.fail(w, http.StatusInternalServerError, err)
		return
	}
	f := v.Filter
	lost := f.Text != "" || !f.From.IsZero() || !f.To.IsZero()
	for name := range f.Where {
		field := table.FieldOf(name)
		lost = lost || field != nil && field.Attribute == ""
	}
	p.show(w, "trigger.html", map[string]any{"YAML": string(text), "Query": query(f.Values()), "Lost": lost})
}

func triggerOf(f table.Filter) map[string]any {
	exact, filters := make(map[string]string), []any{}
	for name, value := range f.Where {
		attribute := strings.TrimPrefix(name, "metadata.")
		if field := table.FieldOf(name); field != nil {
			attribute = field.Attribute
		}
		class, isClass := strings.CutSuffix(value, "xx")
		switch {
		case name == "service": // It has no InferenceService if it is a Knative Service itself.
			filters = append(filters, map[string]any{"any": []any{
				map[string]any{"exact": map[string]string{attribute: value}},
				map[string]any{"exact": map[string]string{"source": value}},
			}})
		case name == "failed":
			kind := map[string]string{"true": "failure", "false": "response"}[value]
			exact[attribute] = "io.kubeflow.serving.inference." + kind
		case name == "status" && isClass:
			filters = append(filters, map[string]any{"prefix": map[string]string{attribute: class}})
		case attribute != "":
			exact[attribute] = value
		}
	}
	if len(exact) > 0 {
		filters = append(filters, map[string]any{"exact": exact})
	}
	namespace := cmp.Or(f.Where["namespace"], "default")
	return map[string]any{
		"apiVersion": "eventing.knative.dev/v1", "kind": "Trigger",
		"metadata": map[string]any{"name": "my-trigger", "namespace": namespace},
		"spec": map[string]any{
			"broker":     "default",
			"filters":    filters,
			"subscriber": map[string]any{"ref": map[string]string{"apiVersion": "v1", "kind": "Service", "name": "my-subscriber"}},
		},
	}
}
