/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	"cmp"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/broker"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// kserveLogger is KServe's LoggerSpec.
type kserveLogger struct {
	URL                 string   `json:"url"`
	Mode                string   `json:"mode"`
	MetadataHeaders     []string `json:"metadataHeaders"`
	MetadataAnnotations []string `json:"metadataAnnotations"`
}

// resolveKServeLogger is resolveLogger for KServe's InferenceService. It parses the arguments that KServe would give
// the agent.
func (m *Model) resolveKServeLogger(inferenceService *object, component componentSpec) error {
	path := "spec." + m.Component + ".logger"
	var logger kserveLogger
	err := inferenceService.decodeStrict(path, *component.Logger, &logger,
		"storage", "marshallerUrl", "batchSize", "batchInterval")
	if err != nil {
		return err
	}

	var annotations []string
	for _, key := range logger.MetadataAnnotations {
		if value := cmp.Or(component.Annotations[key], inferenceService.Metadata.Annotations[key]); value != "" {
			annotations = append(annotations, key+"="+value)
		} else {
			m.Warnings = append(m.Warnings, "metadataAnnotations lists "+key+", which is not an annotation of the model")
		}
	}
	arguments := []string{
		"--component-port=8080",
		"--log-url=" + cmp.Or(logger.URL, "#sidenote"),
		"--log-mode=" + logger.Mode,
		"--namespace=" + m.Namespace,
		"--metadata-headers=" + strings.Join(logger.MetadataHeaders, ","),
		"--metadata-annotations=" + strings.Join(annotations, ","),
	}
	if !loggerspec.AsksForSidenote(logger.URL) {
		m.Warnings = append(m.Warnings, "on a cluster, KServe's own agent logs this model, "+
			"unless its URL ends in #sidenote: see "+path+".url, or else KServe's defaultUrl")
	}
	config, problems := loggerspec.ParseArguments(arguments)
	for _, problem := range problems {
		m.Warnings = append(m.Warnings, problem.Error())
	}

	m.Service = m.InferenceService + "-" + m.Component
	m.Settings = config.Settings
	m.Settings.Delivery = agentconfig.Delivery{}
	m.Logger.MaxPayloadBytes = new(m.Settings.MaxPayloadBytes)
	m.Logger.Sink = localSink(m.Settings.Sink.URL)
	return nil
}

// localSink returns the destination for a logger's URL, or nil for the default Broker. KServe has no references to
// objects, so a host such as sink.team-a is taken for a Service, whose deliveries are simulated.
func localSink(rawURL string) *loggerspec.Destination {
	switch sinkURL, err := agentconfig.ParseURL(rawURL); {
	case err != nil:
		return nil
	case egress.IsLoopback(sinkURL.Hostname()), broker.IsURL(sinkURL):
		return &loggerspec.Destination{URI: rawURL}
	default:
		return &loggerspec.Destination{Ref: &loggerspec.ObjectReference{Kind: "Service", Name: sinkURL.Hostname()}}
	}
}
