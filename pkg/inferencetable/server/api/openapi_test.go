/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"bytes"
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.uber.org/zap"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// openAPI is the part of openapi.yaml that says which operations exist.
type openAPI struct {
	Paths map[string]map[string]struct {
		Parameters []openAPIParameter
		Responses  map[string]struct {
			Ref string `json:"$ref"`
		}
	}
	Components struct {
		Parameters map[string]openAPIParameter
	}
}

type openAPIParameter struct {
	Name string
	Ref  string `json:"$ref"`
}

func loadOpenAPI(t *testing.T) openAPI {
	var document openAPI
	if err := yaml.Unmarshal(openAPIDocument, &document); err != nil {
		t.Fatal(err)
	}
	return document
}

func TestOpenAPIListsEveryRouteAndOption(t *testing.T) {
	document := loadOpenAPI(t)
	documented := make(map[string][]string)
	for path, operations := range document.Paths {
		for method, operation := range operations {
			var options []string
			for _, parameter := range operation.Parameters {
				if name, isShared := strings.CutPrefix(parameter.Ref, "#/components/parameters/"); isShared {
					parameter = document.Components.Parameters[name]
				}
				if strings.HasPrefix(parameter.Name, "_") || parameter.Name == maxDeleteParameter {
					options = append(options, parameter.Name)
				}
			}
			documented[strings.ToUpper(method)+" "+path] = slices.Sorted(slices.Values(options))
		}
	}

	served := make(map[string][]string)
	for _, route := range new(Server).routes() {
		served[route.method+" "+route.path] = slices.Sorted(slices.Values(route.options))
	}
	if diff := cmp.Diff(documented, served, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("operations and their options (-openapi.yaml +server):\n%s", diff)
	}
}

// callCount calls the route that is a short form of /aggregate, and so has no method.
func callCount(ctx context.Context, client fullStore) (any, error) {
	return callJSON[table.Total](ctx, client.(*Client), request{path: "/count"})
}

func callPrices(ctx context.Context, client fullStore) (any, error) {
	return client.(*Client).Prices(ctx)
}

func callStableErase(ctx context.Context, client fullStore) (any, error) {
	return client.Erase(ctx, erasure.Request{Filter: table.Filter{Text: "parcel"}, MaxDelete: new(1)})
}

func TestResponsesMatchOpenAPI(t *testing.T) {
	document := loadOpenAPI(t)
	compiler := newSchemaCompiler(t)

	prices, err := usage.ParsePrices([]byte("models: [{model: a, from: 2026-12-01, input: 1, output: 2, request: 3}]"))
	if err != nil {
		t.Fatal(err)
	}

	validated := make(map[string]bool)
	for _, store := range []*fakeStore{{}, {streamErr: table.ErrConflict}, {err: table.ErrUnavailable}} {
		server := NewServer(store, store, zap.NewNop())
		server.Prices = prices
		for _, call := range append(slices.Collect(maps.Values(storeCalls)), callCount, callPrices, callStableErase) {
			request, response := recordCall(t, server, func(client *Client) { _, _ = call(t.Context(), client) })
			path, isStable := strings.CutPrefix(request.Pattern, request.Method+" "+Prefix)
			if !isStable {
				continue
			}
			method := strings.ToLower(request.Method)
			status := "default"
			if response.Code == http.StatusOK {
				status = "200"
				validated[request.Pattern] = true
			}

			location := document.Paths[path][method].Responses[status].Ref
			if location == "" {
				location = "#/paths/" + escapeJSONPointer(path) + "/" + method + "/responses/" + status
			}
			location += "/content/" + escapeJSONPointer(response.Header().Get("Content-Type")) + "/schema"
			validateLines(t, compiler, location, response.Body.Bytes())
		}
	}

	// The client has no method for openapi.yaml itself, and TestTailCountsWhatASlowClientMisses validates /tail.
	// The POST of a form has the responses of its GET.
	for _, route := range new(Server).routes() {
		isExempt := route.path == "/openapi.yaml" || route.path == "/tail" ||
			(route.method == http.MethodPost && validated[http.MethodGet+" "+Prefix+route.path])
		if pattern := route.method + " " + Prefix + route.path; !validated[pattern] && !isExempt {
			t.Errorf("%s was not validated: add it to storeCalls", pattern)
		}
	}
}

// recordCall returns the request that a client makes, and the server's response to it in JSON.
func recordCall(t *testing.T, server *Server, call func(*Client)) (*http.Request, *httptest.ResponseRecorder) {
	var request *http.Request
	response := httptest.NewRecorder()
	listener := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		r.Header.Del("Accept")
		server.ServeHTTP(response, r)
		request = r
	}))
	serverURL, err := url.Parse(listener.URL)
	if err != nil {
		t.Fatal(err)
	}
	call(NewClient(serverURL))
	listener.Close()
	return request, response
}

func newSchemaCompiler(t *testing.T) *jsonschema.Compiler {
	asJSON, err := yaml.YAMLToJSON(openAPIDocument)
	if err != nil {
		t.Fatal(err)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(asJSON))
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	compiler.AssertFormat()
	if err := compiler.AddResource("openapi.json", document); err != nil {
		t.Fatal(err)
	}
	return compiler
}

func validateLines(t *testing.T, compiler *jsonschema.Compiler, location string, body []byte) {
	t.Helper()
	schema, err := compiler.Compile("openapi.json" + location)
	if err != nil || len(body) == 0 {
		t.Fatalf("%s: got %d bytes and error %v, want a response and a schema", location, len(body), err)
	}
	for line := range bytes.Lines(body) {
		value, err := jsonschema.UnmarshalJSON(bytes.NewReader(line))
		if err == nil {
			err = schema.Validate(value)
		}
		if err != nil {
			t.Errorf("%s: %v\n%s", location, err, line)
		}
	}
}

func escapeJSONPointer(token string) string {
	return url.PathEscape(strings.ReplaceAll(token, "/", "~1"))
}
