/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llmtext

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// NewMessages returns the part of a chat request that has the messages after the model's last one, such as the user's
// reply or the results of tools. It is raw JSON, but not a whole value. hasHistory is false if no message is the
// model's. A message of the model at the very end is new too: the client wrote it as the beginning of the answer.
//
// It reads the request from its end, so it is quick however long the history is. It does not validate the JSON, and
// takes an object in a tool's arguments or result for a message if it looks like one.
func NewMessages(request string) (raw string, hasHistory bool) {
	hasPrefill := false
	for position := len(request); ; {
		position = strings.LastIndexByte(request[:position], '"')
		if position < 0 {
			return "", false
		}
		rest := request[position:]
		if !contents.StartsWithModelField(rest) {
			continue
		}

		message, list := jsonview.ValueScanner{Depth: 1}, jsonview.ValueScanner{Depth: 1}
		start, _ := message.Scan(rest)
		if strings.HasPrefix(strings.TrimLeft(rest[start:], " \t\r\n"), "]") && !hasPrefill {
			hasPrefill = true
			continue
		}
		length, _ := list.Scan(rest[start:])
		return rest[start : start+length], true
	}
}
