/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"encoding/json"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
)

// InitialMetadata returns the attributes in the arguments of a template's agent, which are the first metadata of the
// template's Revision. The result is empty if the template has no agent.
func InitialMetadata(template *Template) map[string]string {
	var args []string
	if hasQueueProxyAgent(template) {
		_ = json.Unmarshal([]byte(template.Annotations[bindings.AgentAnnotationKey]), &args) // Empty on an error.
	} else if container := findAgentContainer(template); container != nil {
		for _, arg := range container.Args {
			args = append(args, strings.ReplaceAll(arg, "$$", "$")) // Reverts escapeArgs.
		}
	}

	metadata := make(map[string]string)
	for _, arg := range args {
		if attribute, isMetadata := strings.CutPrefix(arg, "--metadata="); isMetadata {
			name, value, _ := strings.Cut(attribute, "=")
			metadata[name] = value
		}
	}
	return metadata
}
