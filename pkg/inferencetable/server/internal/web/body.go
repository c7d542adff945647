/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"encoding/base64"
	"fmt"
	"html/template"
	"io"
	"iter"
	"net/http"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// maxImages bounds the images that a page shows of one body.
const maxImages = 12

// body holds the columns of either the request or the response of an exchange.
type body struct {
	// Name is "request" or "response".
	Name, Title string
	URL         string
	ContentType string
	Size        *int64
	// Omitted is the reason why the body, or a part of it, is not stored.
	Omitted string

	text       string
	binary     []byte
	isProtobuf bool
	// readable is the decoded text: the column input or output.
	readable string
}

func requestBody(x *table.Exchange) body {
	return body{
		Name:        "request",
		Title:       "Request",
		URL:         site.ExchangePath(x.Key()) + "/request",
		ContentType: x.RequestType,
		Size:        x.RequestBytes,
		Omitted:     x.RequestOmitted,
		text:        x.Request,
		binary:      x.RequestBinary,
		isProtobuf:  x.RequestBody().IsProtobuf(),
		readable:    x.Input,
	}
}

func responseBody(x *table.Exchange) body {
	return body{
		Name:        "response",
		Title:       "Response",
		URL:         site.ExchangePath(x.Key()) + "/response",
		ContentType: x.ResponseType,
		Size:        x.ResponseBytes,
		Omitted:     x.ResponseOmitted,
		text:        x.Response,
		binary:      x.ResponseBinary,
		isProtobuf:  x.ResponseBody().IsProtobuf(),
		readable:    x.Output,
	}
}

// IsBinary reports whether the body is stored as bytes.
func (b body) IsBinary() bool {
	return len(b.binary) > 0
}

// loadBody loads the request or response body that the URL path selects.
func loadBody(r *site.Request) (body, error) {
	x, err := r.Exchange()
	if err != nil {
		return body{}, err
	}
	switch r.PathValue("body") {
	case "request":
		return requestBody(x), nil
	case "response":
		return responseBody(x), nil
	default:
		return body{}, fmt.Errorf("page %w", table.ErrNotFound)
	}
}

// handleBodyDownload serves a body as an attachment, so that the browser never interprets it.
func handleBodyDownload(w http.ResponseWriter, r *site.Request) error {
	b, err := loadBody(r)
	if err != nil {
		return err
	}
	site.SetAttachment(w, "application/octet-stream", site.BodyFileName(b.Name, b.text, b.binary))
	_, _ = io.WriteString(w, b.text)
	_, _ = w.Write(b.binary)
	return nil
}

func handleBodyImage(w http.ResponseWriter, r *site.Request) error {
	b, err := loadBody(r)
	if err != nil {
		return err
	}
	index := 0
	for image := range b.images() {
		if strconv.Itoa(index) == r.PathValue("index") {
			w.Header().Set("Content-Type", image.contentType)
			_, _ = w.Write(image.decode())
			return nil
		}
		index++
	}
	return fmt.Errorf("image %w", table.ErrNotFound)
}

type bodyView struct {
	body
	Text        string
	IsTruncated bool
	// Marked is Text with the words of a search marked, or empty.
	Marked template.HTML
	Images []site.Link
	// OmittedImages counts the images beyond maxImages, which are not shown.
	OmittedImages int
}

// newBodyView shows a body as it is stored, or formatted: with JSON indented and binary tensors decoded.
func newBodyView(b body, isFormatted bool) bodyView {
	text := b.text
	if isFormatted {
		isDecodedProtobuf := b.isProtobuf && b.readable != ""
		if b.IsBinary() || isDecodedProtobuf {
			text = b.readable
		}
		text = markup.IndentJSON(text)
	}

	view := bodyView{body: b, Text: strutil.Truncate(text, markup.MaxTextBytes)}
	view.IsTruncated = len(text) > markup.MaxTextBytes
	for range b.images() {
		index := len(view.Images)
		if index == maxImages {
			view.OmittedImages++
			continue
		}
		view.Images = append(view.Images, site.Link{
			Label: fmt.Sprintf("Image %d of the %s", index+1, b.Name),
			URL:   fmt.Sprintf("%s/%d", b.URL, index),
		})
	}
	return view
}

func (v *bodyView) mark(marker *markup.Marker) {
	if marker.Matches(v.Text) {
		v.Marked = marker.MarkText(v.Text)
	}
}

// embeddedImage is an image in a body. data is set if the whole body is the image, and encoded if it is base64 in JSON.
type embeddedImage struct {
	contentType string
	data        []byte
	encoded     string
}

func (i embeddedImage) decode() []byte {
	if i.data != nil {
		return i.data
	}
	return decodeBase64(i.encoded)
}

// images finds images by their first bytes, because each API has its own field names for them.
func (b body) images() iter.Seq[embeddedImage] {
	const sniffedChars = 100

	return func(yield func(embeddedImage) bool) {
		if contentType := site.DetectImageType(b.binary); contentType != "" {
			yield(embeddedImage{contentType: contentType, data: b.binary})
			return
		}
		for encoded := range strings.SplitSeq(b.text, `"`) {
			if strings.HasPrefix(encoded, "data:") {
				_, encoded, _ = strings.Cut(encoded, ",")
			}
			contentType := site.DetectImageType(decodeBase64(encoded[:min(len(encoded), sniffedChars)]))
			if contentType != "" && !yield(embeddedImage{contentType: contentType, encoded: encoded}) {
				return
			}
		}
	}
}

// toStandardBase64 undoes the URL-safe alphabet of google-genai, and the escapes of JSON encoders: PHP's slashes,
// .NET's plus signs, and the line breaks of MIME. It drops the padding, which Gson escapes.
var toStandardBase64 = strings.NewReplacer(
	"-", "+", "_", "/", `\/`, "/", `\u002B`, "+", `\u002b`, "+", `\r`, "", `\n`, "", "=", "", `\u003d`, "", `\u003D`, "",
)

// decodeBase64 decodes as much of a JSON string as it can.
func decodeBase64(encoded string) []byte {
	data, _ := base64.RawStdEncoding.DecodeString(toStandardBase64.Replace(encoded))
	return data
}

// describeOmission returns the sentence that stands in for a body or a part of it. noun is body, request or response.
func describeOmission(noun, reason string) string {
	switch reason {
	case table.OmittedExpired:
		return "The " + noun + " has expired."
	case table.OmittedSampling:
		return "The " + noun + " was not logged, because the sidecar keeps only a sample of the bodies."
	case table.OmittedMedia:
		return "Files or log probabilities were left out of the " + noun + ", because it exceeded maxPayloadBytes, or " +
			"the table's volume was nearly full."
	case table.OmittedHistory:
		return "Sidenote left older messages out of the logged " + noun + ", because it exceeded maxPayloadBytes. " +
			"The client did send them."
	default:
		return "The " + noun + " was omitted. Reason: " + reason + "."
	}
}
