/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// server is a model server as its own API describes it.
type server struct {
	// name is what people call it.
	name string
	// path and body are those of a request that it answers. An empty path says that
	// nothing is known of its API.
	path, body string
	// grpc says that it answers no HTTP/1.1.
	grpc bool
	// environment has variables that point clients to it: names, and paths behind its
	// address.
	environment [][2]string
}

// answers reports whether something listens at the address of a model server.
func answers(ctx context.Context, target string) bool {
	address, _ := url.Parse(target)
	host := address.Host
	if address.Port() == "" {
		host = net.JoinHostPort(address.Hostname(), "80")
	}
	connection, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", host)
	if err != nil {
		return false
	}
	connection.Close()
	return true
}

// recognize asks a model server what it is, by the questions that the common ones
// answer.
func recognize(ctx context.Context, target string) server {
	ask := asking(ctx, target)
	var models struct {
		Data   []struct{ ID string } `json:"data"`
		Models []json.RawMessage     `json:"models"`
	}
	openAI := [][2]string{{"OPENAI_BASE_URL", "/v1"}}
	var version struct{ Version string }
	isOllama := ask("GET", "/api/version", &version) && version.Version != ""
	if ask("GET", "/v1/models", &models) {
		switch {
		case len(models.Data) > 0:
			s := server{name: "OpenAI's API", path: "/v1/chat/completions", environment: openAI}
			if isOllama {
				s.name, s.environment = "Ollama", append(openAI, [2]string{"OLLAMA_HOST", ""})
			}
			s.body = fmt.Sprintf(`{"model": %s, "messages": [{"role": "user", "content": "Say hello."}]}`, mustMarshal(models.Data[0].ID))
			return s
		case len(models.Models) > 0:
			var name string
			_ = json.Unmarshal(models.Models[0], &name)
			return server{name: "the V1 protocol", path: "/v1/models/" + name + ":predict", body: `{"instances": []}`}
		}
	}
	if isOllama {
		return server{name: "Ollama without a model: ollama pull one"}
	}
	if s, is := recognizeV2(ask); is {
		return s
	}
	var health struct{ Status string }
	if ask("GET", "/ping", &health) && health.Status == "Healthy" {
		return server{name: "TorchServe", path: "/predictions/MODEL", body: "{}"}
	}
	var api openAPI
	if ask("GET", "/openapi.json", &api) {
		return api.server()
	}
	if ask("GET", "/", nil) {
		return server{name: "HTTP"}
	}
	return server{name: "gRPC", grpc: true}
}

// asking returns what sends one request to a model server, and reports whether it
// answered: with JSON that fits into, unless that is nil.
func asking(ctx context.Context, target string) func(method, path string, into any) bool {
	client := &http.Client{Timeout: 3 * time.Second}
	return func(method, path string, into any) bool {
		request, err := http.NewRequestWithContext(ctx, method, target+path, nil)
		if err != nil {
			return false
		}
		response, err := client.Do(request)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		if into == nil {
			return true
		}
		return response.StatusCode == http.StatusOK && json.NewDecoder(io.LimitReader(response.Body, 4<<20)).Decode(into) == nil
	}
}

// recognizeV2 recognizes servers of the V2 protocol: Triton, MLServer, KServe's own.
func recognizeV2(ask func(method, path string, into any) bool) (server, bool) {
	var about struct{ Name string }
	if !ask("GET", "/v2", &about) {
		return server{}, false
	}
	s := server{name: about.Name + ", the V2 protocol"}
	var models []struct{ Name string }
	if !ask("POST", "/v2/repository/index", &models) || len(models) == 0 {
		return s, true
	}
	var model struct {
		Inputs []struct {
			Name, Datatype string
			Shape          []int
		}
	}
	if !ask("GET", "/v2/models/"+models[0].Name, &model) {
		return s, true
	}
	inputs := []any{}
	for _, input := range model.Inputs {
		size := 1
		for i, length := range input.Shape {
			input.Shape[i] = max(length, 1)
			size *= input.Shape[i]
		}
		if size > 1000 {
			return s, true
		}
		zero := any(0)
		if input.Datatype == "BYTES" {
			zero = "hello"
		}
		inputs = append(inputs, map[string]any{"name": input.Name, "datatype": input.Datatype, "shape": input.Shape, "data": slices.Repeat([]any{zero}, size)})
	}
	s.path, s.body = "/v2/models/"+models[0].Name+"/infer", mustMarshal(map[string]any{"inputs": inputs})
	return s, true
}

// openAPI is the description that FastAPI and its like serve.
type openAPI struct {
	Info  struct{ Title string }
	Paths map[string]struct {
		Post *struct {
			RequestBody struct {
				Content map[string]struct{ Schema jsonSchema }
			}
		}
	}
	Components struct{ Schemas map[string]jsonSchema }
}

type jsonSchema struct {
	Ref        string `json:"$ref"`
	Type       string
	Default    any
	Example    any
	Items      *jsonSchema
	Properties map[string]jsonSchema
	Required   []string
}

// server returns the server with its first path for POST.
func (api openAPI) server() server {
	s := server{name: api.Info.Title}
	for path, item := range api.Paths {
		if item.Post != nil && (s.path == "" || path < s.path) {
			s.path = path
			s.body = mustMarshal(api.example(item.Post.RequestBody.Content["application/json"].Schema, 0))
		}
	}
	return s
}

// example returns a value that a schema allows.
func (api openAPI) example(schema jsonSchema, depth int) any {
	if name, is := strings.CutPrefix(schema.Ref, "#/components/schemas/"); is && depth < 8 {
		return api.example(api.Components.Schemas[name], depth+1)
	}
	switch {
	case schema.Example != nil:
		return schema.Example
	case schema.Default != nil:
		return schema.Default
	case schema.Type == "string":
		return "hello"
	case schema.Type == "integer", schema.Type == "number":
		return 1
	case schema.Type == "boolean":
		return false
	case schema.Type == "array" && schema.Items != nil:
		return []any{api.example(*schema.Items, depth+1)}
	}
	object := make(map[string]any)
	for _, name := range schema.Required {
		object[name] = api.example(schema.Properties[name], depth+1)
	}
	return object
}

func mustMarshal(value any) string {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(err)
	}
	return strings.TrimSpace(text.String())
}
