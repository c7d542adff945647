/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package api serves an inference table over HTTP, under /api/v1. [Client] implements the same interfaces as the
// database, so commands work on a directory and on a running server alike.
//
// openapi.yaml describes the API, and a test holds the server to it. Authentication is left to package access.
package api

import (
	"errors"
	"net/http"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

const (
	// Prefix begins every path of the public API, which openapi.yaml describes.
	Prefix = "/api/v1"
	// ArrivalsPath returns a JSON object with the result of ingest.Handler.Arrivals.
	ArrivalsPath = InternalPrefix + "/arrivals"
	// InternalPrefix begins the paths of the steps by which "sidenote erase" spans several servers, and of what
	// "sidenote check" asks. They can change with any release.
	InternalPrefix = "/api/internal"
)

// URL parameters other than the filter. They begin with an underscore, which no field does.
const (
	afterParameter             = "_after"
	allowAnonymousParameter    = "_allow_anonymous"
	allowLinkedParameter       = "_allow_linked"
	allowMissingKeyParameter   = "_allow_missing_key"
	allowOpaqueParameter       = "_allow_opaque_bodies"
	allServersParameter        = "_all_servers"
	allowUnknownParameter      = "_allow_unknown_fields"
	asOfParameter              = "_as_of"
	beforeParameter            = "_before"
	checkIDsParameter          = "_check_ids"
	engineParameter            = "_engine"
	groupByParameter           = "_group_by"
	histogramsParameter        = "_histograms"
	includeResentParameter     = "_include_resent"
	limitParameter             = "_limit"
	oldestFirstParameter       = "_oldest_first"
	projectionParameter        = "_projection"
	reasonParameter            = "_reason"
	idParameter                = "_id"
	derivedFromParameter       = "_derived_from"
	skipCascadeParameter       = "_skip_cascade"
	cascadeIncompleteParameter = "_cascade_incomplete"
	sampleParameter            = "_sample"
	scoresParameter            = "_scores"
	skipPendingParameter       = "_skip_pending"
	sortParameter              = "_sort"
	stepParameter              = "_step"
	sumsParameter              = "_sums"
	timeZoneParameter          = "_time_zone"
	unsearchedParameter        = "_unsearched"
	weightedParameter          = "_weighted"
)

// maxDeleteParameter is named after the flag --max-delete. It hides no attribute, whose names have no underscore.
const maxDeleteParameter = "max_delete"

const (
	jsonMediaType      = "application/json"
	jsonLinesMediaType = "application/jsonl"
	// cborMediaType is RFC 8742. A client decodes it in about a tenth of the time of JSON.
	cborMediaType = "application/cbor-seq"
)

// formPath returns the path to which a query's parameters are posted if they are too long for a URL.
func formPath(path string) string {
	if path == "/exchanges" { // A POST to a collection would mean adding to it.
		return path + "/select"
	}
	return path
}

// The response bodies that are not types of package table.
type (
	metadataKeysResponse struct {
		Keys []string `json:"keys"`
	}
	engineResponse struct {
		Engine table.Engine `json:"engine"`
	}
	completenessResponse struct {
		Summaries []completeness.Summary `json:"summaries"`
	}
	savedReplayResponse struct {
		Name string `json:"name"`
	}
	modelsResponse struct {
		Models []table.Model `json:"models"`
	}
	errorResponse struct {
		Error *wireError `json:"error"`
	}
)

// wireError is an error as it is sent. errors.Is works on it as on the original.
type wireError struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// errorKind ties an error of package table to its representation in HTTP.
type errorKind struct {
	sentinel error
	code     string
	status   int
}

var errorKinds = []errorKind{
	{table.ErrInvalid, "invalid", http.StatusBadRequest},
	{table.ErrForbidden, "forbidden", http.StatusForbidden},
	{table.ErrUnavailable, "unavailable", http.StatusServiceUnavailable},
	{table.ErrConflict, "conflict", http.StatusConflict},
	{table.ErrNotFound, "not_found", http.StatusNotFound},
}

// StatusCode returns the HTTP status for an error of package table, and 500 for any other.
func StatusCode(err error) int {
	_, status := newWireError(err)
	return status
}

func newWireError(err error) (wire *wireError, status int) {
	for _, kind := range errorKinds {
		if errors.Is(err, kind.sentinel) {
			return &wireError{Code: kind.code, Message: err.Error()}, kind.status
		}
	}
	return &wireError{Code: "internal", Message: err.Error()}, http.StatusInternalServerError
}

func (e *wireError) Error() string {
	return e.Message
}

func (e *wireError) Unwrap() error {
	for _, kind := range errorKinds {
		if kind.code == e.Code {
			return kind.sentinel
		}
	}
	return nil
}
