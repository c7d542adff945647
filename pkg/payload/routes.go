/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"
)

// RouteKind is the purpose of a request.
type RouteKind string

// The kinds of routes.
const (
	// RouteInference is every request that is not in Routes.
	RouteInference  RouteKind = "inference"
	RouteManagement RouteKind = "management"
	RouteStatic     RouteKind = "static"
	RouteDiscovery  RouteKind = "discovery"
	// RouteTokenizer calls repeat a prompt, often without its user, so an erasure by user would leave them.
	RouteTokenizer RouteKind = "tokenizer"
)

// Route describes endpoints of a known server that do not run inference, such as vLLM's POST /sleep.
type Route struct {
	Server string
	Kind   RouteKind
	// Method is an HTTP method.
	Method string
	// Paths are whole paths. A * matches one segment, and a final ** matches one or more.
	Paths []string
}

// Routes is the fixed list of routes that run no inference. Health checks are not in it. It must not be modified.
var Routes = slices.Concat(concatLists(protocols, func(t *traits) []Route { return t.routes }), serverRoutes)

// sglangCommands are the management routes that SGLang serves for both GET and POST.
var sglangCommands = []string{
	"/flush_cache", "/freeze_gc", "/slow_down", "/configure_logging", "/set_trace_level",
	"/open_session", "/close_session", "/get_weights_by_name", "/weights_checker",
	"/release_memory_occupation", "/resume_memory_occupation",
	"/start_expert_distribution_record", "/stop_expert_distribution_record", "/dump_expert_distribution_record",
}

// serverRoutes belong to servers that have no protocol of their own.
var serverRoutes = []Route{
	{"vLLM", RouteManagement, http.MethodPost, []string{
		"/v1/load_lora_adapter", "/v1/unload_lora_adapter", "/sleep", "/wake_up", "/reset_prefix_cache",
		"/start_profile", "/stop_profile",
	}},
	{"vLLM", RouteDiscovery, http.MethodGet, []string{
		"/load", "/is_sleeping", "/is_paused", "/kv_event_sources", "/server_info", "/tokenizer_info",
	}},
	{"vLLM", RouteDiscovery, http.MethodPost, []string{"/is_scaling_elastic_ep"}},
	{"SGLang", RouteDiscovery, http.MethodGet, []string{
		"/get_server_info", "/get_server_args", "/get_model_info", "/get_load", "/ready", "/list_external_corpora",
		"/hicache/storage-backend", "/get_hicache_l3_cache_layout", "/checkpoint/status",
		"/remote_instance_transfer_engine_info", "/get_remote_instance_transfer_engine_info",
	}},
	{"SGLang", RouteManagement, http.MethodGet, append([]string{"/start_profile", "/stop_profile"}, sglangCommands...)},
	{"SGLang", RouteManagement, http.MethodPost, append([]string{
		"/abort_request", "/pause_generation", "/continue_generation", "/set_internal_state", "/pd_role_switch",
		"/load_lora_adapter", "/load_lora_adapter_from_tensors", "/unload_lora_adapter",
		"/update_weights_from_disk", "/update_weights_from_tensor", "/update_weights_from_distributed",
		"/update_weights_from_ipc", "/update_weight_version", "/begin_weight_update", "/end_weight_update",
		"/plugin_weight_update", "/init_weights_update_group", "/destroy_weights_update_group",
		"/init_weights_send_group_for_remote_instance", "/send_weights_to_remote_instance",
		"/add_external_corpus", "/remove_external_corpus", "/hicache/storage-backend/clear",
		"/checkpoint/prepare", "/checkpoint/restore", "/dumper/*",
	}, sglangCommands...)},
	{"SGLang", RouteManagement, http.MethodPut, []string{
		"/set_internal_state", "/hicache/storage-backend", "/unified-cache/external-linker",
	}},
	{"SGLang", RouteManagement, http.MethodDelete, []string{"/hicache/storage-backend", "/unified-cache/external-linker"}},
	{"SGLang", RouteTokenizer, http.MethodPost, []string{"/parse_function_call", "/separate_reasoning"}},
	{"Transformers", RouteManagement, http.MethodPost, []string{"/load_model"}},
	{"Xinference", RouteManagement, http.MethodPost, []string{"/token", "/v1/auth/**", "/v1/admin/**"}},
	{"Xinference", RouteManagement, http.MethodGet, []string{"/v1/auth/**", "/v1/admin/**", "/api/oidc/**"}},
	{"Xinference", RouteManagement, http.MethodPut, []string{"/v1/admin/**"}},
	{"Xinference", RouteManagement, http.MethodDelete, []string{"/v1/admin/**"}},
	{"LiteLLM", RouteManagement, http.MethodPost, []string{
		"/key/**", "/v2/key/**", "/team/key/**", "/jwt/key/**", "/keys/**", "/config/**", "/config_overrides/**",
		"/login", "/v2/login", "/v3/login", "/v3/login/exchange", "/model/new", "/model/update", "/model/delete",
	}},
	{"LiteLLM", RouteManagement, http.MethodGet, []string{
		"/key/**", "/jwt/key/**", "/sso/key/**", "/keys", "/keys/**", "/config/**", "/config_overrides/**",
		"/get/config/callbacks", "/login", "/login/resume",
	}},
	{"LiteLLM", RouteManagement, http.MethodPut, []string{"/keys/*"}},
	{"LiteLLM", RouteManagement, http.MethodPatch, []string{"/config/**"}},
	{"LiteLLM", RouteManagement, http.MethodDelete, []string{"/keys/*", "/config/**", "/config_overrides/**"}},
	{"LiteLLM", RouteDiscovery, http.MethodGet, []string{"/model/info", "/v1/model/info", "/model_group/info"}},
	{"KServe", RouteDiscovery, http.MethodGet, []string{"/v1/timeseries/models"}},
	{"smg, LiveKit", RouteDiscovery, http.MethodGet, []string{"/loads", "/v1/loads", "/model_info", "/v1/"}},
	{"LLM servers", RouteTokenizer, http.MethodPost, []string{
		"/tokenize", "/v1/tokenize", "/detokenize", "/v1/detokenize", "/chat_tokenize", "/apply-template",
		"/v1/chat/completions/render", "/v1/completions/render", "/v1/responses/render", "/v1/messages/render",
		"/v1/messages/count_tokens", "/v1/responses/input_tokens", "/responses/input_tokens",
		"/utils/token_counter", "/v1beta/models/*:countTokens", "/v1/models/*:countTokens", "/models/*:countTokens",
		"/v1beta/models/*:computeTokens",
	}},
	{"FastAPI, BentoML, LitServe", RouteDiscovery, http.MethodGet, []string{
		"/docs", "/redoc", "/openapi.json", "/docs.json", "/schema.json", "/info",
	}},
	{"Web UIs", RouteStatic, http.MethodGet, []string{
		"/index.html", "/favicon.ico", "/favicon.svg", "/robots.txt", "/manifest.json", "/static/**", "/assets/**",
	}},
}

// routePattern is one path of a Route. prefix is the part before its first wildcard.
type routePattern struct {
	prefix, pattern string
	kind            RouteKind
}

// routePatterns has the paths of Routes by method, in their order. Each request is looked up, so the prefixes are cut once.
var routePatterns = func() map[string][]routePattern {
	patterns := make(map[string][]routePattern)
	for _, route := range Routes {
		for _, pattern := range route.Paths {
			prefix, _, _ := strings.Cut(pattern, "*")
			patterns[route.Method] = append(patterns[route.Method], routePattern{prefix, pattern, route.Kind})
		}
	}
	return patterns
}()

// ClassifyRoute looks a request up in Routes. Neither a header nor the body can affect the result.
func ClassifyRoute(method, requestPath string) RouteKind {
	for _, route := range routePatterns[method] {
		if strings.HasPrefix(requestPath, route.prefix) && matchRoute(route.pattern, requestPath) {
			return route.kind
		}
	}
	return RouteInference
}

// DerenderPaths are vLLM's routes that turn generated token IDs into text. Their responses repeat the generation's
// usage, which is not billed again. So they are matched as whole paths, or a client could append a suffix to evade a bill.
var DerenderPaths = []string{"/v1/chat/completions/derender", "/v1/completions/derender"}

// auxiliarySuffixes identify the endpoints that only tokenize a prompt, render it or count its tokens. They are matched
// as suffixes, because gateways add path prefixes.
var auxiliarySuffixes = []string{
	"/tokenize", "/detokenize", "/chat_tokenize", // vLLM, SGLang, llama.cpp and TGI
	"/completions/render", "/responses/render", "/messages/render", "/apply-template", // vLLM and llama.cpp
	"/count_tokens", "/responses/input_tokens", // Anthropic and OpenAI
	":countTokens", ":computeTokens", "/utils/token_counter", // Gemini and LiteLLM
}

// isAuxiliaryPath reports whether a path belongs to a call that only tokenizes, renders or counts a prompt. Such a call
// is not inference, and is logged only if its path is selected or is not among [Routes].
func isAuxiliaryPath(requestPath string) bool {
	// An inference path can end with a model's name, and a model may be called "tokenize".
	endsPath := func(suffix string) bool { return strings.HasSuffix(requestPath, suffix) }
	hasSuffix := slices.ContainsFunc(auxiliarySuffixes, endsPath) && !IsGenericInferencePath(requestPath)
	return hasSuffix || slices.Contains(DerenderPaths, requestPath)
}

// minStoredIDBytes is the length from which a response's ID cannot be a word of a path by chance.
const minStoredIDBytes = 16

func hasLongSegment(requestPath string) bool {
	return slices.ContainsFunc(strings.Split(requestPath, "/"), func(s string) bool { return len(s) >= minStoredIDBytes })
}

// ReturnsStoredObject reports whether a request addresses an object that an earlier request has created, because a
// segment of its path is the response's own long ID, as in /v1/agents/sessions/ID or /v1/responses/ID/cancel. The
// object's usage is not new. At the paths of inference, a client may choose both the ID and a segment, so they never count.
// Neither does a POST with a prompt, because an application may answer under the ID of its chat.
func (d Decoder) ReturnsStoredObject(responseID string) bool {
	isInPath := len(responseID) >= minStoredIDBytes && slices.Contains(strings.Split(d.Path, "/"), responseID)
	return isInPath && !d.mayPostPrompt && !isInferencePath(d.Path)
}

// credentialRoute matches the vaults and the realtime keys of OpenAI and Anthropic, after any prefix of a gateway.
var credentialRoute = regexp.MustCompile(`/vaults/[^/]+/credentials(/|$)|/realtime/(translations/)?client_secrets$`)

// ExchangesCredentials reports whether the bodies at a path consist of secrets.
func ExchangesCredentials(requestPath string) bool {
	if !strings.Contains(requestPath, "/credentials") && !strings.Contains(requestPath, "/client_secrets") {
		return false // This spares nearly every event the regular expression.
	}
	// A server may resolve /vaults/ID/credentials/../../../predict to another route.
	return credentialRoute.MatchString(path.Clean(requestPath)) && !isInferencePath(requestPath)
}

// isInferencePath reports whether a protocol knows the path. Such a path can contain any word as a model's name.
func isInferencePath(requestPath string) bool {
	return ForPath(requestPath).IsPathKnown || IsGenericInferencePath(requestPath)
}

// GenericInferencePaths are the routes of vLLM and TorchServe that belong to no protocol. A * matches one segment.
var GenericInferencePaths = []string{
	"/v1/chat/completions/batch", "/inference/v1/generate", "/generative_scoring", "/pooling", "/classify", "/score",
	"/v1/score", "/predictions/*", "/explanations/*",
}

// modelNamingPaths are the routes of vLLM at which any request names its model and its user as an LLM's does.
var modelNamingPaths = []string{"/classify", "/v1/score", "/v1/decisions", "/v1/systemone"}

// isModerationPath reports whether a path is that of OpenAI's moderation API, after any prefix of a gateway. That API
// names a model and counts no tokens. The path decides, because an exchange can be logged without its bodies.
func isModerationPath(requestPath string) bool {
	return strings.HasSuffix(strings.TrimSuffix(requestPath, "/"), "/moderations")
}

// IsGenericInferencePath reports whether a path is among [GenericInferencePaths].
func IsGenericInferencePath(requestPath string) bool {
	matches := func(pattern string) bool { return matchRoute(pattern, requestPath) }
	return slices.ContainsFunc(GenericInferencePaths, matches)
}

func matchRoute(pattern, requestPath string) bool {
	prefix, _, hasWildcard := strings.Cut(pattern, "*")
	if !hasWildcard || !strings.HasPrefix(requestPath, prefix) {
		return pattern == requestPath
	}
	if suffix := pattern[strings.LastIndexByte(pattern, '*')+1:]; !strings.HasSuffix(requestPath, suffix) {
		return false
	}
	// A server may resolve /static/../predict to another route.
	if path.Clean(requestPath) != requestPath || strings.ContainsAny(requestPath, `\%;`) {
		return false
	}
	if strings.HasSuffix(pattern, "**") {
		return true
	}
	matches, _ := path.Match(pattern, requestPath) // The patterns are constant and valid.
	return matches
}
