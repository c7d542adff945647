/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"errors"
	"net/http"
	"reflect"
	"regexp"
	"strconv"
	"time"
)

// refusal is an error response of a REST catalog, or of a gateway in front of it.
type refusal struct {
	status int
	// errorType is the field error.type of the body, which a gateway's response lacks.
	errorType  string
	retryAfter string
}

// refusalOf returns the response that caused an error of iceberg-go, or the zero value. Version 0.7.0 keeps it in an
// unexported type, and takes no transport from a catalog's properties, so only reflection can tell a 429 from a 405.
func refusalOf(err error) refusal {
	for ; err != nil; err = errors.Unwrap(err) {
		if value := reflect.ValueOf(err); value.Type().String() == "rest.errorResponse" {
			return refusal{
				status:     int(value.FieldByName("statusCode").Int()),
				errorType:  value.FieldByName("Type").String(),
				retryAfter: value.FieldByName("retryAfter").String(),
			}
		}
	}
	return refusal{}
}

func (r refusal) isThrottling() bool {
	return r.status == http.StatusTooManyRequests || r.status == http.StatusServiceUnavailable
}

// pause returns how long to wait after a throttled attempt. All pauses of a read fit into its deadline.
func (r refusal) pause(attempt int) time.Duration {
	const firstPause, maxSeconds = 500 * time.Millisecond, 10
	seconds, _ := strconv.Atoi(r.retryAfter) // Any other form of Retry-After leaves the backoff.
	return max(firstPause<<(attempt-1), time.Duration(min(seconds, maxSeconds))*time.Second)
}

// noSuchNamespacePattern matches the specification's NoSuchNamespaceException, and other spellings of it.
var noSuchNamespacePattern = regexp.MustCompile(`(?i)no_?such_?namespace|namespace_?not_?found`)

// isStray reports whether the response to a listing is a 404 for something else than the namespace, such as a route
// or a warehouse.
func (r refusal) isStray() bool {
	return r.status == http.StatusNotFound && !noSuchNamespacePattern.MatchString(r.errorType)
}
