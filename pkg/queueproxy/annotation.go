/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package queueproxy

import (
	"encoding/json"
	"errors"
	"os"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
)

// readArguments returns the agent's arguments from a file with a pod's annotations, which the kubelet writes as one
// key="value" a line. Without the annotation they are nil.
func readArguments(path string) ([]string, error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for line := range strings.Lines(string(content)) {
		quoted, found := strings.CutPrefix(line, bindings.AgentAnnotationKey+"=")
		if !found {
			continue
		}
		arguments := []string{}
		value, err := strconv.Unquote(strings.TrimSpace(quoted))
		if err != nil || json.Unmarshal([]byte(value), &arguments) != nil || arguments == nil {
			// Their own words may quote what is a secret.
			return nil, errors.New("the annotation " + bindings.AgentAnnotationKey + ": write the agent's arguments as a list in JSON")
		}
		return arguments, nil
	}
	return nil, err
}
