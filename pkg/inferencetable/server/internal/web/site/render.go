/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"html/template"
	"io/fs"
	"maps"
	"net/http"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/admission"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// AddTemplates adds the files templates/*.html, and any functions that they need. All templates share one namespace.
// Call it before the server handles a request.
func (s *Server) AddTemplates(files fs.FS, functions template.FuncMap) {
	s.templateFiles = append(s.templateFiles, files)
	maps.Copy(s.functions, functions)
}

func (s *Server) parseTemplates() *template.Template {
	functions := template.FuncMap{
		"url":         s.ExternalURL,
		"isOperator":  s.IsOperator,
		"notice":      func() string { return s.options.Notice },
		"refusal":     s.explainRefusal,
		"clock":       func(t table.Timestamp) string { return formatClock(t, s.Now()) },
		"duration":    FormatDuration,
		"previewEnds": strutil.PreviewEnds,
		"size":        format.Bytes[int64],
		"number":      format.Count[int],
		"number64":    format.Count[int64],
		"tokens":      FormatExchangeTokens,
		"score":       table.FormatScoreValue,
		"count":       strutil.Count[int],
		"status":      NewStatusBadge,
		"unsplit":     table.ExplainUnsplit,
		"isShortened": table.IsShortened,
		"bodyLoss":    completeness.BodyLoss,

		"isDownload":  func() bool { return false },
		"inlineStyle": loadInlineStyle,
		"now":         func() table.Timestamp { return table.NewTimestamp(s.Now()) },
	}
	templates := template.New("").Funcs(functions).Funcs(s.functions)
	for _, files := range s.templateFiles {
		template.Must(templates.ParseFS(files, "templates/*.html"))
	}
	return templates
}

// Render writes a view. It does not buffer, because that would hold a large page in memory twice.
func (s *Server) Render(w http.ResponseWriter, status int, templateName string, view any) {
	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", admission.RetryAfter)
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	s.Write(w, templateName, view)
}

// Write continues a response that Render has begun.
func (s *Server) Write(w http.ResponseWriter, templateName string, view any) {
	if err := s.templates().ExecuteTemplate(w, templateName, view); err != nil {
		s.Logger().Warn("failed to render a web UI page", zap.String("template", templateName), zap.Error(err))
	}
}
