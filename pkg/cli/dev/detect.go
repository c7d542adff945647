/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	probeTimeout          = 3 * time.Second
	maxProbeResponseBytes = 4 << 20
	// maxExampleElements is the size of the largest tensor that is printed in an example request.
	maxExampleElements = 1000
	// maxSchemaDepth ends the expansion of recursive OpenAPI schemas.
	maxSchemaDepth = 8
	// maxModelProbes is the number of Ollama's models that are asked for their capabilities.
	maxModelProbes = 20
)

// serverInfo describes the API of a model server, so that an example request can be printed.
type serverInfo struct {
	// name is the product or protocol, for display.
	name string
	// examplePath and exampleBody form a POST request for the server. They are empty if its API is unknown.
	examplePath string
	exampleBody string
	// isGRPC is true if the server does not respond to HTTP/1.1.
	isGRPC bool
	// clientEnv lists the environment variables from which client libraries read the server's URL.
	clientEnv []baseURLVariable
}

// baseURLVariable is an environment variable whose value is a server's URL followed by path.
type baseURLVariable struct {
	name string
	path string
}

var openAIBaseURL = baseURLVariable{name: "OPENAI_BASE_URL", path: "/v1"}

// checkConnection returns an error unless a model server accepts a connection, and has a trusted certificate if it
// uses TLS.
func checkConnection(ctx context.Context, baseURL *url.URL) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	dial := new(net.Dialer).DialContext
	if baseURL.Scheme == "https" {
		dial = new(tls.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(baseURL.Hostname(), cmp.Or(baseURL.Port(), baseURL.Scheme)))
	if err != nil {
		return err
	}
	conn.Close()
	return nil
}

// detectServer identifies a model server by probing the discovery endpoints of common servers.
func detectServer(ctx context.Context, t *target) serverInfo {
	transport := new(http.Transport)
	defer transport.CloseIdleConnections()
	client := &http.Client{
		Transport: t.transport(transport),
		Timeout:   probeTimeout,
		// The transport would send the credentials along.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	p := &serverProber{client: client, origin: t.baseURL.Scheme + "://" + t.baseURL.Host}
	detectors := []func(context.Context) (serverInfo, bool){
		p.detectByModelList,
		p.detectV2,
		p.detectTorchServe,
		p.detectOpenAPI,
	}
	for _, detect := range detectors {
		if server, ok := detect(ctx); ok {
			return server
		}
	}

	response, err := p.send(ctx, http.MethodGet, "/", "")
	if err != nil {
		return serverInfo{name: "gRPC", isGRPC: true}
	}
	response.Body.Close()
	return serverInfo{name: "HTTP"}
}

// serverProber sends discovery requests to one model server.
type serverProber struct {
	client *http.Client
	// origin is the scheme and host of the server. The client adds the base path.
	origin string
}

func (p *serverProber) send(ctx context.Context, method, path, body string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, p.origin+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Host = "localhost" // As in a request to the agent.
	return p.client.Do(request)
}

// fetchJSON sends a request without a body, and reports whether the response has status 200 and decodes into result.
func (p *serverProber) fetchJSON(ctx context.Context, method, path string, result any) bool {
	return p.exchangeJSON(ctx, method, path, "", result)
}

// exchangeJSON is fetchJSON with a request body.
func (p *serverProber) exchangeJSON(ctx context.Context, method, path, body string, result any) bool {
	response, err := p.send(ctx, method, path, body)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return false
	}
	return json.NewDecoder(io.LimitReader(response.Body, maxProbeResponseBytes)).Decode(result) == nil
}

// detectByModelList detects the servers that have GET /v1/models: Ollama, other OpenAI-compatible servers, and servers
// of KServe's V1 protocol.
func (p *serverProber) detectByModelList(ctx context.Context) (serverInfo, bool) {
	var ollama struct{ Version string }
	isOllama := p.fetchJSON(ctx, http.MethodGet, "/api/version", &ollama) && ollama.Version != ""

	var list struct {
		OpenAIModels []listedModel     `json:"data"`
		V1Models     []json.RawMessage `json:"models"`
	}
	hasList := p.fetchJSON(ctx, http.MethodGet, "/v1/models", &list)

	switch {
	case hasList && len(list.OpenAIModels) > 0:
		server := serverInfo{
			name:      "OpenAI-compatible API",
			clientEnv: []baseURLVariable{openAIBaseURL},
		}
		server.examplePath, server.exampleBody = p.openAIExample(ctx, list.OpenAIModels, isOllama)
		if isOllama {
			server.name = "Ollama"
			server.clientEnv = append(server.clientEnv, baseURLVariable{name: "OLLAMA_HOST"})
		}
		return server, true
	case hasList && len(list.V1Models) > 0:
		var modelName string
		_ = json.Unmarshal(list.V1Models[0], &modelName)
		return serverInfo{
			name:        "KServe V1 protocol",
			examplePath: v1PredictPath(modelName),
			exampleBody: `{"instances": []}`,
		}, true
	case isOllama:
		return serverInfo{name: "Ollama (no models yet: run ollama pull)"}, true
	default:
		return serverInfo{}, false
	}
}

// listedModel is an entry of OpenAI's list of models.
type listedModel struct{ ID string }

// otherModelName matches the usual names of models that cannot chat.
var otherModelName = regexp.MustCompile(`(?i)embed|rerank|whisper|\btts\b`)

// openAIExample returns a request for the first model that can chat, or else for one that embeds. Only Ollama says what
// a model can do. For other servers the name is the only hint.
func (p *serverProber) openAIExample(ctx context.Context, models []listedModel, isOllama bool) (path, body string) {
	const (
		chatFormat      = `{"model": %s, "messages": [{"role": "user", "content": "Say hello."}]}`
		embeddingFormat = `{"model": %s, "input": "Hello."}`
	)
	// One timeout covers all models.
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	var embedder string
	for i, model := range models {
		canChat := !otherModelName.MatchString(model.ID)
		canEmbed := strings.Contains(strings.ToLower(model.ID), "embed")
		if isOllama && i < maxModelProbes {
			if capabilities := p.ollamaCapabilities(ctx, model.ID); len(capabilities) > 0 {
				canChat = slices.Contains(capabilities, "completion")
				canEmbed = slices.Contains(capabilities, "embedding")
			}
		}
		if canChat {
			return "/v1/chat/completions", fmt.Sprintf(chatFormat, mustMarshal(model.ID))
		}
		if canEmbed && embedder == "" {
			embedder = model.ID
		}
	}
	if embedder == "" {
		return "", ""
	}
	return "/v1/embeddings", fmt.Sprintf(embeddingFormat, mustMarshal(embedder))
}

// ollamaCapabilities returns nil if they are unknown. Asking does not load the model.
func (p *serverProber) ollamaCapabilities(ctx context.Context, model string) []string {
	var details struct{ Capabilities []string }
	if !p.exchangeJSON(ctx, http.MethodPost, "/api/show", mustMarshal(map[string]string{"model": model}), &details) {
		return nil
	}
	return details.Capabilities
}

func v1PredictPath(modelName string) string {
	return "/v1/models/" + modelName + ":predict"
}

// tensorMetadata describes an input of a model in the Open Inference Protocol.
type tensorMetadata struct {
	Name     string
	Datatype string
	// Shape has -1 for a dimension of variable size.
	Shape []int
}

// detectV2 detects servers of the Open Inference Protocol (V2), such as Triton, MLServer and KServe's Python server.
func (p *serverProber) detectV2(ctx context.Context) (serverInfo, bool) {
	var serverMetadata struct{ Name string }
	if !p.fetchJSON(ctx, http.MethodGet, "/v2", &serverMetadata) {
		return serverInfo{}, false
	}
	server := serverInfo{name: serverMetadata.Name + " (V2 protocol)"}

	type indexEntry struct{ Name, State string }
	var models []indexEntry
	if !p.fetchJSON(ctx, http.MethodPost, "/v2/repository/index", &models) || len(models) == 0 {
		return server, true
	}
	// The index also lists the models that are not loaded.
	ready := slices.IndexFunc(models, func(model indexEntry) bool { return model.State == "READY" })
	modelPath := "/v2/models/" + models[max(ready, 0)].Name
	var modelMetadata struct{ Inputs []tensorMetadata }
	if !p.fetchJSON(ctx, http.MethodGet, modelPath, &modelMetadata) {
		return server, true
	}

	inputs := []any{}
	for _, input := range modelMetadata.Inputs {
		tensor, ok := exampleTensor(input)
		if !ok {
			return server, true
		}
		inputs = append(inputs, tensor)
	}
	server.examplePath = modelPath + "/infer"
	server.exampleBody = mustMarshal(map[string]any{"inputs": inputs})
	return server, true
}

// exampleTensor returns the smallest valid tensor for an input, or false if even that is too large to print.
func exampleTensor(input tensorMetadata) (map[string]any, bool) {
	elementCount := 1
	for i, size := range input.Shape {
		input.Shape[i] = max(size, 1)
		elementCount *= input.Shape[i]
	}
	if elementCount > maxExampleElements {
		return nil, false
	}

	var element any = 0
	if input.Datatype == "BYTES" {
		element = "hello"
	}
	return map[string]any{
		"name":     input.Name,
		"datatype": input.Datatype,
		"shape":    input.Shape,
		"data":     slices.Repeat([]any{element}, elementCount),
	}, true
}

func (p *serverProber) detectTorchServe(ctx context.Context) (serverInfo, bool) {
	var health struct{ Status string }
	if !p.fetchJSON(ctx, http.MethodGet, "/ping", &health) || health.Status != "Healthy" {
		return serverInfo{}, false
	}
	return serverInfo{name: "TorchServe", examplePath: "/predictions/MODEL", exampleBody: "{}"}, true
}

// openAPIDocument is the subset of an OpenAPI 3 document that is needed to build an example request.
type openAPIDocument struct {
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

// detectOpenAPI detects servers that publish an OpenAPI document, such as FastAPI applications. The example request
// is for the alphabetically first path that supports POST.
func (p *serverProber) detectOpenAPI(ctx context.Context) (serverInfo, bool) {
	var document openAPIDocument
	if !p.fetchJSON(ctx, http.MethodGet, "/openapi.json", &document) {
		return serverInfo{}, false
	}

	server := serverInfo{name: document.Info.Title}
	for _, path := range slices.Sorted(maps.Keys(document.Paths)) {
		if operation := document.Paths[path].Post; operation != nil {
			schema := operation.RequestBody.Content["application/json"].Schema
			server.examplePath = path
			server.exampleBody = mustMarshal(document.exampleValue(schema, 0))
			break
		}
	}
	return server, true
}

// exampleValue returns a value that matches a schema. An object contains only its required properties.
func (d *openAPIDocument) exampleValue(schema jsonSchema, depth int) any {
	if name, isRef := strings.CutPrefix(schema.Ref, "#/components/schemas/"); isRef && depth < maxSchemaDepth {
		return d.exampleValue(d.Components.Schemas[name], depth+1)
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
		return []any{d.exampleValue(*schema.Items, depth+1)}
	}

	object := make(map[string]any)
	for _, name := range schema.Required {
		object[name] = d.exampleValue(schema.Properties[name], depth+1)
	}
	return object
}

// mustMarshal returns a value as JSON, without the HTML escaping that would make an example hard to read.
func mustMarshal(value any) string {
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(err)
	}
	return strings.TrimSpace(encoded.String())
}
