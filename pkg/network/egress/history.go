/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package egress

import (
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"time"
)

// Reason classifies a failed request. Unlike the text of an error, it reveals nothing of the URL or the response.
type Reason string

// Values of Reason. A reader must expect others from a newer agent.
const (
	ReasonStatus    Reason = "status"    // The server responded with an HTTP status that is not a success.
	ReasonTimeout   Reason = "timeout"   // There was no connection or no response in time.
	ReasonDNS       Reason = "dns"       // The host name could not be resolved.
	ReasonRefused   Reason = "refused"   // The connection was refused.
	ReasonTLS       Reason = "tls"       // The server's certificate is not trusted, or the server does not speak TLS.
	ReasonForbidden Reason = "forbidden" // The host resolves to an address that Dial does not connect to.
	ReasonUntrusted Reason = "untrusted" // The response lacks a valid signature, or is too large to verify.
	ReasonNoAddress Reason = "noaddress" // The controller has found no address for the sink.
	ReasonOther     Reason = "other"     // Anything else, such as a broken connection or a malformed response.
)

// timeoutError is less than a net.Error, which the timeout of fasthttp does not implement.
type timeoutError interface {
	error
	Timeout() bool
}

// Classify returns the Reason for the error of a request that received no response.
func Classify(err error) Reason {
	_, isDNS := errors.AsType[*net.DNSError](err)
	_, isUnverified := errors.AsType[*tls.CertificateVerificationError](err)
	_, isPlaintext := errors.AsType[tls.RecordHeaderError](err)
	timeoutErr, hasTimeout := errors.AsType[timeoutError](err)

	switch {
	case isDNS:
		return ReasonDNS
	case isUnverified, isPlaintext:
		return ReasonTLS
	case errors.Is(err, ErrForbiddenAddress):
		return ReasonForbidden
	case errors.Is(err, syscall.ECONNREFUSED):
		return ReasonRefused
	case hasTimeout && timeoutErr.Timeout():
		return ReasonTimeout
	default:
		return ReasonOther
	}
}

// Failure describes a failed request. It is safe to publish.
type Failure struct {
	Time   time.Time `json:"time"`
	Reason Reason    `json:"reason"`
	// Status is the HTTP status code if Reason is ReasonStatus, and otherwise 0.
	Status int `json:"status,omitempty"`
}

// History holds the latest results of the requests to one destination. The zero value means that none has finished.
// It is not safe for concurrent use.
type History struct {
	LastSuccess time.Time `json:"lastSuccess,omitzero"`
	LastError   Failure   `json:"lastError,omitzero"`
	// ConsecutiveErrors counts the requests that failed since the last success.
	ConsecutiveErrors uint64 `json:"consecutiveErrors"`
}

// RecordSuccess records a request that succeeded.
func (h *History) RecordSuccess(now time.Time) {
	h.LastSuccess = now
	h.ConsecutiveErrors = 0
}

// RecordFailure records a request that failed.
func (h *History) RecordFailure(failure Failure) {
	h.LastError = failure
	h.ConsecutiveErrors++
}

// IsFailing reports whether the latest request failed.
func (h History) IsFailing() bool {
	return h.ConsecutiveErrors > 0
}
