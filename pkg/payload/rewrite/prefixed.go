/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"bytes"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/grpcframe"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// hasFrames reports whether a body is a sequence of length-prefixed messages, as in gRPC, gRPC-Web and Connect.
func hasFrames(body payload.Body) bool {
	const maxFlags = 3 // Compressed, and the end of a Connect stream.
	contentType := strings.ToLower(body.ContentType)
	isFramedType := strings.HasPrefix(contentType, "application/grpc") ||
		strings.HasPrefix(contentType, "application/connect+")
	return isFramedType && len(body.Data) > 0 && body.Data[0] <= maxFlags
}

// maskKeepingLengths is Mask for a body with length prefixes, which a mask of another length would break.
func (p *pass) maskKeepingLengths(data []byte, isFramed bool) []byte {
	e := editor{pass: p, text: jsonview.View(data)}
	for rest := data; len(rest) > 0; {
		message := rest
		if rest = nil; isFramed {
			message, rest = grpcframe.Cut(message)
		}
		if len(message) == 0 {
			continue
		}
		text, from := jsonview.View(message), origin{nesting: maxNesting + 1, isFile: true}
		var edits []edit
		if jsonview.StartsWithContainer(text) {
			edits = p.readLenient(text, from)
		} else {
			from.kind = bodyparse.Binary
			edits = p.maskEvents(text, from)
		}
		for i, change := range edits {
			edits[i].text = stretchMask(change.text, change.end-change.start)
		}
		e.addAt(len(data)-len(rest)-len(message), edits)
	}
	return apply(data, e.edits)
}

// stretchMask returns a quoted mask with as many asterisks as give it a size.
func stretchMask(mask []byte, size int) []byte {
	before, after, _ := bytes.Cut(mask, []byte(payload.Mask))
	if size < len(before)+len(after) {
		before, after = nil, nil
	}
	return bytes.Join([][]byte{before, after}, bytes.Repeat([]byte("*"), size-len(before)-len(after)))
}
