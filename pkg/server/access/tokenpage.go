/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package access

import (
	"crypto/sha256"
	"encoding/base64"
	"io"
	"net/http"
)

// tokenPageStyle is inline, because the web UI's style sheet needs the token too.
const tokenPageStyle = `
:root { color-scheme: light dark; font: 1rem/1.5 system-ui, sans-serif; }
main { max-width: 34rem; margin: 15vh auto 0; padding: 0 1rem; }
h1 { font-size: 1.375rem; }
code { padding: .1em .3em; border-radius: 4px; background: #8882; font-size: .875em; }
`

const tokenPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Token required · Sidenote</title>
<style>` + tokenPageStyle + `</style>
<main>
<h1>Open the link that Sidenote printed</h1>
<p>This browser has no valid token. The token keeps others from reading the logged requests.</p>
<ol>
<li>Look at what <code>sidenote dev</code> or the table server printed when it last started.</li>
<li>Open the whole address that contains <code>?token=</code> in this browser.</li>
</ol>
<p>After that, this page opens too. If someone else runs the server, ask them for that address.</p>
</main>
</html>
`

// writeTokenPage tells the user of a browser how to get the token.
func writeTokenPage(w http.ResponseWriter) {
	checksum := sha256.Sum256([]byte(tokenPageStyle))
	styleSource := "'sha256-" + base64.StdEncoding.EncodeToString(checksum[:]) + "'"
	w.Header().Set("Content-Security-Policy",
		"default-src 'none'; style-src "+styleSource+"; form-action 'none'; base-uri 'none'; frame-ancestors 'none'")
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(http.StatusForbidden)
	_, _ = io.WriteString(w, tokenPage) // It fails only if the client has gone.
}
