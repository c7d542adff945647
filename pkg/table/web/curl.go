/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"encoding/base64"
	"strings"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/egress"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxArgumentBytes stays below the 128 KiB that Linux allows for one argument.
const maxArgumentBytes = 100_000

// curlEscaper encodes what curl would take for a glob pattern, or for the end of the URL.
var curlEscaper = strings.NewReplacer(" ", "%20", "[", "%5B", "]", "%5D", "{", "%7B", "}", "%7D")

// curlCommand returns a shell command that repeats a request. Nothing in the request can become another command. A body
// above maxTextBytes is read from the file "body".
func curlCommand(x *table.Exchange, baseURL string) string {
	target := baseURL
	if base, err := egress.ParseBaseURL(baseURL); err == nil {
		target = egress.JoinPath(base, curlEscaper.Replace(x.Path))
	}
	command := "curl " + shellQuote(target)
	if x.RequestType != "" {
		command += " -H " + shellQuote("Content-Type: "+x.RequestType)
	}

	size := len(x.Request) + len(x.RequestBinary)
	isPrintable := len(x.RequestBinary) == 0 && !strings.ContainsFunc(x.Request, isTerminalControl)
	switch {
	case size == 0:
		return command
	case size > maxTextBytes:
		return command + " --data-binary @body"
	case size <= maxArgumentBytes && isPrintable:
		return command + " --data-raw " + shellQuote(x.Request)
	default:
		encoded := base64.StdEncoding.EncodeToString(x.RequestBody().Data)
		return "base64 -d <<'.' | " + command + " --data-binary @-\n" + encoded + "\n.\n"
	}
}

// shellQuote drops control characters, because a terminal acts on them even within quotes.
func shellQuote(text string) string {
	text = strings.Map(func(r rune) rune {
		if isTerminalControl(r) {
			return -1
		}
		return r
	}, text)
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

func isTerminalControl(r rune) bool {
	return unicode.IsControl(r) && r != '\n' && r != '\t'
}
