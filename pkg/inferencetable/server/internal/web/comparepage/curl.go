/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package comparepage

import (
	"bytes"
	"encoding/base64"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// maxArgumentBytes is the largest body that is passed to curl as an argument. Linux allows 128 KiB.
	maxArgumentBytes = 100_000
	// maxBytesWithoutExpect is the size of a body above which some versions of curl add the header Expect.
	maxBytesWithoutExpect = 1024
)

// plainTarget matches the request targets that curl neither expands nor encodes.
var plainTarget = regexp.MustCompile(`^/[\w.~!$&'()*+,;=:@/?%-]*$`)

// curlCommand returns a shell command that sends the same bytes as a replay. Nothing in the request can become another
// command. A body above markup.MaxTextBytes is read from the file bodyFile.
func curlCommand(request replay.Request, bodyFile string) string {
	command := strings.Join(slices.Concat([]string{"curl"}, curlTarget(request), curlHeaders(request)), " ")

	switch body := request.Body; {
	case len(body) == 0:
		return command
	case len(body) > markup.MaxTextBytes:
		return command + " --data-binary @" + bodyFile
	case len(body) <= maxArgumentBytes && utf8.Valid(body) && !bytes.ContainsFunc(body, strutil.IsTerminalControl):
		return command + " --data-raw " + strutil.ShellQuote(string(body))
	default:
		return "base64 -d <<'.' | " + command + " --data-binary @-\n" + base64Lines(body) + ".\n"
	}
}

// curlTarget returns the arguments that make up the request line.
func curlTarget(request replay.Request) []string {
	origin := request.URL.Scheme + "://" + request.URL.Host
	target := request.URL.RequestURI()

	arguments := []string{strutil.ShellQuote(origin + target)}
	if !plainTarget.MatchString(target) || strings.Contains(target, "/.") || strings.HasSuffix(target, "?") {
		arguments = []string{strutil.ShellQuote(origin), "--request-target", strutil.ShellQuote(target)}
	}
	if request.URL.Scheme == "https" {
		arguments = append(arguments, "--http1.1")
	}

	defaultMethod := http.MethodGet
	if len(request.Body) > 0 {
		defaultMethod = http.MethodPost
	}
	switch {
	case request.Method == http.MethodHead && len(request.Body) == 0:
		arguments = append(arguments, "--head")
	case request.Method != defaultMethod:
		arguments = append(arguments, "-X", strutil.ShellQuote(withoutLineBreaks(request.Method)))
	}
	return arguments
}

// curlHeaders returns the arguments for the headers. An empty value suppresses a default header of curl.
func curlHeaders(request replay.Request) []string {
	header := http.Header{"Accept": {""}}
	if len(request.Body) > maxBytesWithoutExpect {
		header.Set("Expect", "")
	}
	expectsBody := slices.Contains([]string{http.MethodPost, http.MethodPut, http.MethodPatch}, request.Method)
	if expectsBody && len(request.Body) == 0 {
		header.Set("Content-Length", "0")
	}
	maps.Copy(header, request.Header)

	var arguments []string
	for _, name := range slices.Sorted(maps.Keys(header)) {
		line := strings.TrimSpace(name + ": " + header.Get(name))
		arguments = append(arguments, "-H", strutil.ShellQuote(withoutLineBreaks(line)))
	}
	return arguments
}

// withoutLineBreaks removes CR and LF, so that a forged value cannot inject headers into the curl request.
func withoutLineBreaks(text string) string {
	return strings.NewReplacer("\r", "", "\n", "").Replace(text)
}

// base64Lines encodes data as base64 in lines of 76 characters, because terminals limit the length of a line.
func base64Lines(data []byte) string {
	const bytesPerLine = 57

	var lines []byte
	for chunk := range slices.Chunk(data, bytesPerLine) {
		lines = append(base64.StdEncoding.AppendEncode(lines, chunk), '\n')
	}
	return string(lines)
}
