/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// kserveCertificates is where KServe mounts the certificate authorities of its logger.
const kserveCertificates = "/etc/tls/logger/"

// kserveUnused says what becomes of a model without the parts of KServe's agent that this one doesn't
// have.
var kserveUnused = map[string]string{
	"enable-batcher": "requests are not batched: they pass one by one",
	"enable-puller":  "models are not downloaded: use KServe's own agent for this model",
	"log-store-path": "events don't go to a bucket: write the URL of a Broker or another receiver of events",
}

// kserveArguments are those of KServe that become fields of a logger.
var kserveArguments = map[string]string{"url": "log-url", "metadataAnnotations": "metadata-annotations", "metadata": "metadata-headers"}

// withoutConfigMap takes out the names of ours, which KServe's users don't have.
var withoutConfigMap = strings.NewReplacer("denied-annotations of config-logger denies", "Sidenote denies", "denied-values of config-logger denies", "Sidenote denies")

// ParseArguments reads the arguments of an agent, as agentconfig.Parse does, and those that KServe 0.17 to 0.20 gives to the
// agent of its ConfigMap (pkg/webhook/admission/pod/agent_injector.go). Only KServe writes component-port.
func ParseArguments(arguments []string) (config agentconfig.Config, problems []error) {
	given := make(map[string]string)
	for i, argument := range arguments {
		name, value, joined := strings.Cut(argument, "=")
		if !strings.HasPrefix(name, "--") {
			continue
		}
		if !joined && i+1 < len(arguments) && !strings.HasPrefix(arguments[i+1], "--") {
			value = arguments[i+1]
		}
		given[name[len("--"):]] = value
	}
	port, isKServes := given["component-port"]
	if !isKServes {
		return agentconfig.Parse(arguments)
	}
	complain := func(name string, err error) {
		if err != nil {
			problems = append(problems, fmt.Errorf("argument --%s of KServe: %w", name, err))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(kserveUnused)) {
		if _, found := given[name]; found {
			complain(name, errors.New(kserveUnused[name]))
		}
	}
	config = agentconfig.Default()
	// Without Knative the clients dial the pod.
	config.Listen = ""
	complain("component-port", config.SetTarget("http://127.0.0.1:"+port))
	if own, found := given["port"]; found {
		number, err := strconv.ParseUint(own, 10, 16)
		if err != nil {
			number, err = agentconfig.DefaultPort, errors.New("write a number up to 65535")
		}
		config.Port = int(number)
		complain("port", err)
	}
	config.CACertsFile = kserveCertificates + cmp.Or(given["logger-ca-cert-file"], "service-ca.crt")

	// The profile stands in the URL's fragment, which is never sent: #kserve.
	sink, profile, _ := strings.Cut(strings.ReplaceAll(given["log-url"], "{namespace}", given["namespace"]), "#")
	l := Spec{EventSpec: EventSpec{Mode: agentconfig.Mode(given["log-mode"]), Profile: agentconfig.Profile(cmp.Or(profile, string(agentconfig.ProfileSidenote)))}}
	if !slices.Contains([]agentconfig.Mode{"", agentconfig.ModeAll, agentconfig.ModeRequest, agentconfig.ModeResponse}, l.Mode) {
		complain("log-mode", errors.New("write all, request or response; everything is sent"))
		l.Mode = agentconfig.ModeAll
	}
	if l.Profile != agentconfig.ProfileSidenote && l.Profile != agentconfig.ProfileKServe {
		complain("log-url", errors.New("write sidenote or kserve as the profile after #"))
		l.Profile = agentconfig.ProfileSidenote
	}
	if sink != "" {
		l.URL = &sink
	}
	annotations := kserveAnnotations(given["metadata-annotations"])
	l.MetadataAnnotations = slices.Sorted(maps.Keys(annotations))
	for _, name := range strings.FieldsFunc(given["metadata-headers"], func(r rune) bool { return r == ',' || r == ' ' }) {
		l.Metadata = append(l.Metadata, MetadataSource{Attribute: metadata.DefaultName(name), Header: name})
	}
	rules := DefaultPolicy()
	settings, found := Resolve(l, metadata.Object{Annotations: annotations}, rules)
	for _, problem := range found {
		field, _, _ := strings.Cut(problem.Fields[len(problem.Fields)-1], "[")
		text := problem.String()
		if problem.Reason == AttributeMissing { // The remedy may be our field metadata, which KServe's logger lacks.
			text = withoutConfigMap.Replace(problem.Message) + ": change what the model's logger lists"
		}
		complain(kserveArguments[field], errors.New(text))
		if problem.Reason == SinkUnusable {
			sink = ""
		}
	}
	// The agent serves in any case.
	settings = cmp.Or(settings, &agentconfig.Settings{Payload: agentconfig.PayloadNone})
	settings.Sink = agentconfig.Destination{URL: sink, SkipVerify: given["logger-tls-skip-verify"] == "true"}
	settings.InferenceService, settings.Namespace, settings.Component = given["inference-service"], given["namespace"], given["component"]
	// The name that KServe gives the component's Service. Its own agent has the pod's name, which is
	// empty when the arguments are written.
	settings.Service = strings.Trim(settings.InferenceService+"-"+settings.Component, "-")
	maps.DeleteFunc(annotations, func(key, value string) bool {
		_, isDenied := rules.DeniedAnnotations.Match(key)
		_, isSecret := rules.DeniedValues.Match(value)
		return isDenied || isSecret
	})
	settings.Annotations = annotations
	config.Settings = *settings
	return config, problems
}

// kserveAnnotations reads key=value,key=value. A part without an equals sign belongs to the value
// before it, which had a comma.
func kserveAnnotations(text string) map[string]string {
	annotations, last := make(map[string]string), ""
	for part := range strings.SplitSeq(text, ",") {
		if key, value, found := strings.Cut(part, "="); found && validKey.MatchString(key) {
			annotations[key], last = value, key
		} else if last != "" {
			annotations[last] += "," + part
		}
	}
	return annotations
}
