/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// picture is an image in a body.
type picture struct {
	contentType string
	// encoded is in base64, if the body is no image itself.
	encoded string
	plain   []byte
}

// picturesOf gives the images of a body. In JSON they are texts in base64, often in a data URL. Each API has other names for
// them, so their first bytes tell what they are.
func picturesOf(text string, binary []byte) iter.Seq[picture] {
	return func(yield func(picture) bool) {
		if kind := imageType(binary); kind != "" && !yield(picture{contentType: kind, plain: binary}) {
			return
		}
		for part := range strings.SplitSeq(text, `"`) {
			if strings.HasPrefix(part, "data:") {
				_, part, _ = strings.Cut(part, ",")
			}
			start := strings.ReplaceAll(part[:min(len(part), 100)], `\`, "") // Some encoders write \/ for a slash.
			first, _ := base64.StdEncoding.DecodeString(start[:len(start)/4*4])
			if kind := imageType(first); kind != "" && !yield(picture{contentType: kind, encoded: part}) {
				return
			}
		}
	}
}

// imageType returns the type of an image that every browser shows, and nothing for all else.
func imageType(first []byte) string {
	switch kind := http.DetectContentType(first); kind {
	case "image/png", "image/jpeg", "image/gif", "image/webp":
		return kind
	}
	return ""
}

// pictures are the images that a page shows of a body.
type pictures struct {
	Shown []shown
	// More is how many others there are.
	More int
}

type shown struct{ Name, Address string }

func picturesIn(x *table.Exchange, side string) (p pictures) {
	const most = 12
	for range picturesOf(bodyOf(x, side)) {
		if i := len(p.Shown); i < most {
			p.Shown = append(p.Shown, shown{fmt.Sprintf("Image %d of the %s", i+1, side), fmt.Sprintf("%s/%s/%d", addressOf(x), side, i)})
		} else {
			p.More++
		}
	}
	return p
}

// picture gives an image of a request or a response.
func (p *page) picture(w http.ResponseWriter, r *http.Request) {
	x := p.get(w, r)
	if x == nil {
		return
	}
	i := 0
	for image := range picturesOf(bodyOf(x, r.PathValue("side"))) {
		if fmt.Sprint(i) == r.PathValue("number") {
			body := image.plain
			if body == nil {
				body, _ = base64.StdEncoding.DecodeString(strings.ReplaceAll(image.encoded, `\`, "")) // A part of an image is shown, too.
			}
			w.Header().Set("Content-Type", image.contentType)
			_, _ = w.Write(body)
			return
		}
		i++
	}
	p.fail(w, http.StatusNotFound, errors.New("the exchange has no such image"))
}
