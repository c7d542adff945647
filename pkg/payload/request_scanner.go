/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"bytes"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	// formPartBytes is how much of each form part is kept: enough for its header and a value of maxLabelBytes.
	formPartBytes = 2 << 10
	// maxScannedFormBytes limits what is kept of all parts.
	maxScannedFormBytes = 128 << 10
	// maxBoundaryBytes is the limit of RFC 2046.
	maxBoundaryBytes = 70
)

// scannedNames are the keys on the way to the metadata, the user and the session, in the top two levels of a request.
var scannedNames = []string{
	"model", "user", "safety_identifier", "metadata", "user_id",
	"jsonrpc", "method", "params", "name", "message", A2ASessionField,
}

// RequestScanner finds the metadata, user, session and fields of a request that is too large to keep. Many clients send
// them after the messages or the file, so the beginning of such a request is not enough.
//
// A RequestScanner is not safe for concurrent use.
type RequestScanner struct {
	decoder     Decoder
	contentType string
	fieldPaths  []string
	// If the body is a JSON object, abridger keeps a shortened copy. Otherwise form holds a multipart form with its long
	// parts shortened, or the beginning of any other body.
	abridger *jsonview.Abridger
	form     []byte
	isForm   bool
	// partStart is where the current part begins in form.
	partStart int
}

// NewRequestScanner returns a RequestScanner for a body of the given content type. fieldPaths are the paths that
// Fields will be asked for.
func (d Decoder) NewRequestScanner(contentType string, fieldPaths ...string) *RequestScanner {
	return &RequestScanner{decoder: d, contentType: contentType, fieldPaths: fieldPaths}
}

// Write scans the next chunk, which it does not retain.
func (s *RequestScanner) Write(chunk []byte) {
	if s.abridger == nil && len(s.form) == 0 {
		chunk = bytes.TrimLeft(chunk, jsonview.LeadingSpace)
		if bytes.HasPrefix(chunk, []byte("{")) {
			s.abridger = &jsonview.Abridger{KeptNames: slices.Clip(scannedNames)}
			for _, path := range s.fieldPaths {
				s.abridger.KeptNames = append(s.abridger.KeptNames, strings.Split(path, ".")...)
			}
		}
	}
	if s.abridger != nil {
		s.abridger.Write(jsonview.View(chunk))
		return
	}

	for piece := range slices.Chunk(chunk, formPartBytes) {
		isUndecided := len(s.form) < formPartBytes
		if isUndecided || (s.isForm && len(s.form) < maxScannedFormBytes) {
			s.writeForm(piece)
		}
	}
}

// writeForm appends piece to s.form. If the current multipart part exceeds formPartBytes, it drops the excess except
// for the last few bytes, which may be the start of the next boundary.
func (s *RequestScanner) writeForm(piece []byte) {
	const maxLineBytes = len("--\r\n") + maxBoundaryBytes
	searchStart := max(len(s.form)-maxLineBytes, s.partStart)
	s.form = append(s.form, piece...)
	boundary, _, found := bytes.Cut(s.form[:min(len(s.form), maxLineBytes)], []byte("\r\n"))
	s.isForm = s.isForm || Body{Data: s.form}.IsForm()
	if !found || !s.isForm {
		return
	}
	if recent := s.form[searchStart:]; bytes.Contains(recent, boundary) { // Contains is much faster than LastIndex.
		s.partStart = searchStart + bytes.LastIndex(recent, boundary)
	}
	if start, end := s.partStart+formPartBytes, len(s.form)-maxLineBytes; start < end {
		s.form = slices.Delete(s.form, start, end)
	}
}

// Result returns the metadata, user and session found so far. If necessary, it detects the protocol from the body.
func (s *RequestScanner) Result() (Metadata, Claims) {
	body := Body{ContentType: s.contentType, Data: s.keptData()}
	decoder := s.decoder
	if !decoder.HasMetadata() {
		decoder = decoder.ForRequest(nil, body)
	}
	return decoder.RequestMetadata(body), decoder.RequestClaims(body)
}

// Fields is [ReadFields] for the request so far.
func (s *RequestScanner) Fields(paths []string) FieldValues {
	return ReadPartialFields(s.keptData(), paths)
}

func (s *RequestScanner) keptData() []byte {
	switch {
	case s.abridger == nil:
		return s.form
	case s.abridger.IsFull():
		return nil // The rest may override any value.
	default:
		return s.abridger.Bytes()
	}
}

// MemoryBytes returns an upper estimate of the memory that the RequestScanner holds. It is at most 256 KiB.
func (s *RequestScanner) MemoryBytes() int64 {
	size := cap(s.form)
	if s.abridger != nil {
		size += s.abridger.MemoryBytes()
	}
	return int64(size)
}
