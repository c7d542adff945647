/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package queueproxy

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
)

// errInvalidAnnotation replaces the errors of the decoders, which may quote a secret from the annotation.
var errInvalidAnnotation = fmt.Errorf("invalid annotation %s: must be a JSON array of sidecar arguments",
	bindings.AgentAnnotationKey)

// readAgentArgs returns the agent arguments from the pod's annotations. path is a Downward API file, which has one
// key="value" pair per line. found is false if the file or the annotation does not exist.
func readAgentArgs(path string) (args []string, found bool, err error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("read pod annotations: %w", err)
	}

	for line := range strings.Lines(string(content)) {
		if quotedValue, ok := strings.CutPrefix(line, bindings.AgentAnnotationKey+"="); ok {
			args, err := parseAgentArgs(quotedValue)
			return args, true, err
		}
	}
	return nil, false, nil
}

func parseAgentArgs(quotedValue string) ([]string, error) {
	value, err := strconv.Unquote(strings.TrimSpace(quotedValue))
	if err != nil {
		return nil, errInvalidAnnotation
	}
	var args []string
	// JSON null decodes without an error, but leaves args nil.
	if err := json.Unmarshal([]byte(value), &args); err != nil || args == nil {
		return nil, errInvalidAnnotation
	}
	return args, nil
}
