/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

const (
	// kserveCACertDir is where KServe mounts the CA bundle for its logger.
	kserveCACertDir         = "/etc/tls/logger/"
	kserveDefaultCACertFile = "service-ca.crt"

	useKServeImage = "use the image agent-kserve"

	// kserveNextHopPort is the port of KServe's agent behind Sidenote's. KServe's log marshaller takes 9083.
	kserveNextHopPort = "9084"
)

// nextHopFlags are the flags of KServe's batcher and model puller.
var nextHopFlags = []string{"enable-batcher", "max-batchsize", "max-latency", "enable-puller", "config-dir", "model-dir"}

// unsupportedKServeFlags maps the flags of the KServe agent features that Sidenote lacks to their warnings.
var unsupportedKServeFlags = map[string]struct{ message, remedy string }{
	"enable-batcher": {"batching is not supported: requests are forwarded individually", useKServeImage},
	"enable-puller":  {"model pulling is not supported", useKServeImage},
	"log-store-path": {"logging to a bucket is not supported", "remove #sidenote, or use the URL of a Broker"},
}

// knownKServeFlags are the flags that need no warning.
var knownKServeFlags = []string{
	// kserveParser reads these flags.
	"component", "component-port", "inference-service", "log-all-responses", "log-mode", "log-url", "logger-ca-cert-file",
	"logger-tls-skip-verify", "metadata-annotations", "metadata-headers", "namespace", "port",
	// KServe always passes these flags. docs/reference/events.md lists their attributes as differences.
	"endpoint", "source-uri",
	// The sidecar limits its queue by memory instead.
	"log-work-queue-size",
	// These flags only tune the features in unsupportedKServeFlags.
	"config-dir", "model-dir", "max-batchsize", "max-latency",
	"log-batch-interval", "log-batch-size", "log-marshaller-port", "log-marshaller-url", "log-store-format",
}

// kserveFlagByField maps logger fields to the KServe flags that they are built from.
var kserveFlagByField = map[string]string{
	"url":                 "log-url",
	"metadataAnnotations": "metadata-annotations",
	"metadata":            "metadata-headers",
}

// configMapNameReplacer removes references to config-logger from messages, because KServe users do not have that
// ConfigMap.
var configMapNameReplacer = strings.NewReplacer(
	deniedAnnotationsSetting, "Sidenote's deny list",
	deniedValuesSetting, "Sidenote's deny list",
)

// ParseArguments parses the agent's command line, which may be in either of two formats:
//
//   - the agent's own flags, as accepted by agentconfig.Parse;
//   - the flags that KServe 0.17 to 0.22 passes to the agent image named in its ConfigMap (see KServe's
//     pkg/webhook/admission/pod/agent_injector.go). They are recognized by --component-port, which only KServe sets.
//
// It returns a configuration even if there are problems, so that the agent can still proxy requests. Each error
// about a flag of KServe wraps a Problem.
func ParseArguments(arguments []string) (config agentconfig.Config, problems []error) {
	flags := splitFlags(arguments)
	if _, isKServe := flags["component-port"]; !isKServe {
		return agentconfig.Parse(arguments)
	}

	return parseKServeFlags(flags)
}

// IsForKServeAgent reports whether arguments are KServe's, and do not ask for Sidenote.
func IsForKServeAgent(arguments []string) bool {
	_, isKServe := splitFlags(arguments)["component-port"]
	return isKServe && !AsksForSidenote(LogURL(arguments))
}

// ParseArgumentsWithNextHop is ParseArguments for an image that also holds KServe's agent. If the model batches requests
// or pulls models, config.NextHop is set, and the caller must run KServe's agent with nextHopArguments.
func ParseArgumentsWithNextHop(
	arguments []string,
) (config agentconfig.Config, nextHopArguments []string, problems []error) {
	flags := splitFlags(arguments)
	modelPort, isKServe := flags["component-port"]
	_, batches := flags["enable-batcher"]
	_, pulls := flags["enable-puller"]
	if needsNextHop := isKServe && (batches || pulls); !needsNextHop {
		config, problems = ParseArguments(arguments)
		return config, nil, problems
	}

	nextHopArguments = []string{"--port=" + kserveNextHopPort, "--component-port=" + modelPort}
	for _, name := range nextHopFlags {
		if value, isSet := flags[name]; isSet {
			nextHopArguments = append(nextHopArguments, "--"+name+"="+cmp.Or(value, "true"))
			delete(flags, name)
		}
	}
	config, problems = parseKServeFlags(flags)
	config.NextHop = &url.URL{Scheme: "http", Host: "127.0.0.1:" + kserveNextHopPort}
	return config, nextHopArguments, problems
}

func parseKServeFlags(flags map[string]string) (config agentconfig.Config, problems []error) {
	parser := &kserveParser{flags: flags}
	parser.reportUnsupportedFlags()
	config = parser.parseProxyConfig()
	config.Settings = parser.parseSettings()
	return config, parser.problems
}

// splitFlags returns the value of each "--name=value" or "--name value" argument by name. A flag without a value maps
// to the empty string.
func splitFlags(arguments []string) map[string]string {
	flags := make(map[string]string)
	for i, argument := range arguments {
		flag, isFlag := strings.CutPrefix(argument, "--")
		if !isFlag {
			continue
		}
		name, value, hasInlineValue := strings.Cut(flag, "=")
		nextIsValue := i+1 < len(arguments) && !strings.HasPrefix(arguments[i+1], "--")
		if !hasInlineValue && nextIsValue {
			value = arguments[i+1]
		}
		flags[name] = value
	}
	return flags
}

// kserveParser translates the flags of KServe's agent and collects the problems that it finds.
type kserveParser struct {
	flags    map[string]string
	problems []error
}

func (p *kserveParser) report(flag, message, remedy string) {
	p.problems = append(p.problems, fmt.Errorf("KServe flag --%s: %w", flag, Problem{Message: message, Remedy: remedy}))
}

func (p *kserveParser) reportUnsupportedFlags() {
	for _, flag := range slices.Sorted(maps.Keys(p.flags)) {
		if warning, isUnsupported := unsupportedKServeFlags[flag]; isUnsupported {
			p.report(flag, warning.message, warning.remedy)
		} else if !slices.Contains(knownKServeFlags, flag) {
			p.report(flag, "the unknown flag --"+flag+" is ignored", "use KServe's own agent if you need it")
		}
	}
}

// parseProxyConfig returns the agent configuration without its Settings.
func (p *kserveParser) parseProxyConfig() agentconfig.Config {
	config := agentconfig.Default()
	// Listen on all interfaces: when KServe runs without Knative, clients connect to the pod IP directly.
	config.Listen = ""
	// KServe leaves queue-proxy's probe on the model server (kserve/kserve#5569), so a request can arrive as soon as
	// the model server listens. KServe probes the agent over HTTP, so an open port does not make the pod ready.
	config.ListenEarly = true
	// KServe's own agent reaches the model server on loopback too.
	config.DialOnlyTarget = true
	config.CACertsFile = kserveCACertDir + cmp.Or(p.flags["logger-ca-cert-file"], kserveDefaultCACertFile)

	if err := config.SetTarget("http://127.0.0.1:" + p.flags["component-port"]); err != nil {
		p.report("component-port", err.Error(), "")
	}

	if value, isSet := p.flags["port"]; isSet {
		port, err := strconv.ParseUint(value, 10, 16)
		if err != nil {
			p.report("port", "invalid port: must be a number between 0 and 65535", "")
			port = agentconfig.DefaultPort
		}
		config.Port = int(port)
	}
	return config
}

// parseSettings builds a logger from the flags and resolves it with the default policy.
func (p *kserveParser) parseSettings() agentconfig.Settings {
	// KServe has no fields for Sidenote's settings, so users put them in the URL fragment, which no sink receives.
	logURL := strings.ReplaceAll(p.flags["log-url"], "{namespace}", p.flags["namespace"])
	sinkURL, fragment := splitLogURL(logURL)
	annotations := parseKServeAnnotations(p.flags["metadata-annotations"])

	var spec Spec
	spec.Mode = p.parseMode()
	spec.Profile = p.parseProfile(fragment)
	spec.MetadataAnnotations = slices.Sorted(maps.Keys(annotations))
	if sinkURL != "" {
		spec.URL = new(sinkURL)
	}

	policy := DefaultPolicy()
	sources, headers := parseKServeHeaders(p.flags["metadata-headers"], spec.Profile, policy.DeniedAnnotations)
	spec.Metadata = sources
	settings, problems := Resolve(spec, metadata.Object{Annotations: annotations}, policy)
	for _, problem := range problems {
		p.reportLoggerProblem(problem)
		if problem.Reason == SinkUnusable {
			sinkURL = ""
		}
	}
	if settings == nil {
		// The agent must proxy requests even with an invalid logger. Omit the bodies to be safe.
		settings = &agentconfig.Settings{Payload: agentconfig.PayloadNone, Profile: spec.Profile}
	}

	settings.Sink = agentconfig.Destination{URL: sinkURL, SkipVerify: p.flags["logger-tls-skip-verify"] == "true"}
	settings.InferenceService = p.flags["inference-service"]
	settings.Namespace = p.flags["namespace"]
	settings.Component = p.flags["component"]
	// The event source is the name that KServe gives the component's Service.
	settings.Service = strings.Trim(settings.InferenceService+"-"+settings.Component, "-")

	maps.DeleteFunc(annotations, func(key, value string) bool {
		_, isKeyDenied := policy.DeniedAnnotations.Match(key)
		_, isValueDenied := policy.DeniedValues.Match(value)
		return isKeyDenied || isValueDenied
	})
	settings.Annotations = annotations
	settings.KServeHeaders = headers
	if value, isSet := p.flags["log-all-responses"]; isSet {
		var err error
		if settings.LogsAllResponses, err = strconv.ParseBool(cmp.Or(value, "true")); err != nil {
			p.report("log-all-responses", "invalid value: must be true or false; using false", "")
		}
	}

	settingsYAML := fragmentSettings(fragment)
	if len(settingsYAML) == 0 {
		return *settings
	}
	overridden, err := applyFragment(*settings, settingsYAML, policy.DeniedAnnotations)
	if err != nil {
		reasons := strings.ReplaceAll(err.Error(), "\n", "; ")
		p.report("log-url", "bodies are omitted, because the settings after #sidenote are invalid: "+reasons,
			"correct the logger's URL")
		settings.Payload = agentconfig.PayloadNone
		return *settings
	}
	return overridden
}

func (p *kserveParser) parseMode() agentconfig.Mode {
	switch mode := agentconfig.Mode(p.flags["log-mode"]); mode {
	case "", agentconfig.ModeAll, agentconfig.ModeRequest, agentconfig.ModeResponse:
		return mode
	default:
		p.report("log-mode", "invalid mode: must be all, request or response; using all", "")
		return agentconfig.ModeAll
	}
}

// parseProfile defaults to KServe's format, because the subscribers of a logger that does not ask for Sidenote were
// written for KServe's logger.
func (p *kserveParser) parseProfile(fragment string) agentconfig.Profile {
	asked, _ := agentconfig.ParseSettings(fragmentSettings(fragment)) // applyFragment reports the errors.
	switch {
	case fragment == "", fragment == string(agentconfig.ProfileKServe), asked.Profile == agentconfig.ProfileKServe:
		return agentconfig.ProfileKServe
	case isForSidenote(fragment):
		return agentconfig.ProfileSidenote
	default:
		p.report("log-url", "invalid profile in the URL fragment: must be #sidenote or #kserve; using #kserve", "")
		return agentconfig.ProfileKServe
	}
}

// reportLoggerProblem reports a problem from Resolve in terms of KServe's flags.
func (p *kserveParser) reportLoggerProblem(problem Problem) {
	loggerField := problem.Fields[len(problem.Fields)-1]
	fieldName, _, _ := strings.Cut(loggerField, "[")

	if problem.Reason == AttributeMissing {
		// The usual remedy might refer to logger.metadata, which KServe's logger does not have.
		problem.Message = configMapNameReplacer.Replace(problem.Message)
		problem.Remedy = "update the list in the model's logger"
	}
	p.report(kserveFlagByField[fieldName], problem.Message, problem.Remedy)
}

// parseKServeAnnotations parses "key=value,key=value". KServe does not escape commas, so a part that does not start
// with a valid key and an equals sign is a continuation of the previous value.
func parseKServeAnnotations(list string) map[string]string {
	annotations := make(map[string]string)
	var lastKey string
	for part := range strings.SplitSeq(list, ",") {
		key, value, found := strings.Cut(part, "=")
		if found && metadataKeyPattern.MatchString(key) {
			annotations[key] = value
			lastKey = key
		} else if lastKey != "" {
			annotations[lastKey] += "," + part
		}
	}
	return annotations
}

// parseKServeHeaders parses a list of header names separated by commas or spaces. sources are for Resolve, which turns
// each into an attribute or a problem. headers is agentconfig.Settings.KServeHeaders.
func parseKServeHeaders(
	list string, profile agentconfig.Profile, denied metadata.Denylist,
) (sources []MetadataSource, headers []string) {
	isSeparator := func(r rune) bool { return r == ',' || r == ' ' }

	for _, header := range strings.FieldsFunc(list, isSeparator) {
		_, isDenied := denied.Match(header)
		isSentAsJSON := profile == agentconfig.ProfileKServe && !isDenied && metadata.ValidateHeader(header) == nil
		if isSentAsJSON {
			headers = append(headers, header)
		}
		// A header that is sent as JSON needs no attribute, so an unusable name is no problem.
		if name := metadata.DefaultName(header); !isSentAsJSON || metadata.ValidateName(name) == nil {
			sources = append(sources, MetadataSource{Attribute: name, Header: header})
		}
	}
	return sources, headers
}
