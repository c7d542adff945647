/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"bytes"
	"encoding/json"
)

// compact returns a body as text: JSON without its white space.
func compact(body []byte) string {
	var line bytes.Buffer
	if json.Compact(&line, body) == nil {
		return line.String()
	}
	return string(body)
}
