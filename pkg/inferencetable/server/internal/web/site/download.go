/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"html/template"
	"mime"
	"net/http"
	"regexp"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// RenderDownload writes a view as an HTML file that needs no server. The template must be between "download-header" and
// "download-footer". While it runs, the template function isDownload is true: it must then link only to fragments.
func (s *Server) RenderDownload(w http.ResponseWriter, fileName, templateName string, view any) {
	SetAttachment(w, "text/html; charset=utf-8", fileName)
	if err := s.downloadTemplates().ExecuteTemplate(w, templateName, view); err != nil {
		s.Logger().Warn("failed to render a download", zap.String("template", templateName), zap.Error(err))
	}
}

// unsafeInFileName matches what some file system or shell treats specially.
var unsafeInFileName = regexp.MustCompile(`[^\w.-]+`)

// SetAttachment makes the browser save a response. The file name may be untrusted.
func SetAttachment(w http.ResponseWriter, contentType, fileName string) {
	parameters := map[string]string{"filename": unsafeInFileName.ReplaceAllString(fileName, "_")}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", parameters))
}

// inlineStyle is the style sheet of a download.
type inlineStyle struct {
	CSS template.CSS
	// Policy is a Content-Security-Policy that allows this style sheet, and no script, request or form.
	Policy string
}

var loadInlineStyle = sync.OnceValues(func() (inlineStyle, error) {
	css, err := assets.ReadFile("static/app.css")
	if err != nil {
		return inlineStyle{}, err
	}
	checksum := sha256.Sum256(css)
	source := "'sha256-" + base64.StdEncoding.EncodeToString(checksum[:]) + "'"
	return inlineStyle{
		CSS:    template.CSS(css), //nolint:gosec // It is embedded in the binary.
		Policy: "default-src 'none'; style-src " + source + "; base-uri 'none'; form-action 'none'",
	}, nil
})

// parseDownloadTemplates returns the templates of the pages, with the functions that differ in a download.
func (s *Server) parseDownloadTemplates() *template.Template {
	return s.parseTemplates().Funcs(template.FuncMap{
		"isDownload": func() bool { return true },
		// Always include the date, because a download may be read on another day.
		"clock": func(t table.Timestamp) string { return t.Time().Format("2 Jan 2006 15:04:05 UTC") },
	})
}

// BodyFileName returns the name under which a body is downloaded. name is "request" or "response". It ignores the content
// type, by which a client could name a program.
func BodyFileName(name, text string, binary []byte) string {
	imageType := DetectImageType(binary)
	switch {
	case imageType != "":
		return name + "." + strings.TrimPrefix(imageType, "image/")
	case len(binary) > 0:
		return name + ".bin"
	case json.Valid([]byte(text)):
		return name + ".json"
	default:
		return name + ".txt"
	}
}

// DetectImageType returns the media type of PNG, JPEG, GIF or WebP data, or "". Other formats may contain scripts.
func DetectImageType(data []byte) string {
	switch contentType := http.DetectContentType(data); contentType {
	case "image/png", "image/jpeg", "image/gif", "image/webp":
		return contentType
	default:
		return ""
	}
}
