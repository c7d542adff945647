/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Shorter values are not hidden, because they are ordinary words, such as the key "ollama" or "deployments".
const (
	minHeaderSecretBytes = 8
	minPathSecretBytes   = 16
)

var credentialHeader = regexp.MustCompile(`(?i)auth|key|token|secret|cookie`)

// hideCredentials removes the endpoint's credentials from an error response. Servers quote a key that they reject and a
// path that they do not know, and results are stored and shared.
func (e Endpoint) hideCredentials(body []byte) []byte {
	hide := func(candidates []string, minBytes int) {
		for _, candidate := range candidates {
			if len(candidate) >= minBytes {
				body = bytes.ReplaceAll(body, []byte(candidate), []byte(table.RedactedValue))
			}
		}
	}
	for name, values := range e.Header {
		if credentialHeader.MatchString(name) {
			hide(strings.Fields(strings.Join(values, " ")), minHeaderSecretBytes)
		}
	}
	hide(strings.Split(e.URL.Path+"/"+e.URL.EscapedPath(), "/"), minPathSecretBytes)
	return body
}
