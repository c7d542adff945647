/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// MaxURLBytes is the maximum length of a sink URL, which is stored in a container argument and in annotations.
const MaxURLBytes = 4 << 10

// ValidateURL returns an error if rawURL is longer than MaxURLBytes or contains anything but printable ASCII
// characters other than space. Knative marshals URLs with Go's string quoting, which can produce invalid JSON for
// other characters.
func ValidateURL(rawURL string) error {
	if len(rawURL) > MaxURLBytes {
		return fmt.Errorf("URL is %d bytes long: must be at most %d", len(rawURL), MaxURLBytes)
	}
	if strings.ContainsFunc(rawURL, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return errors.New("URL contains invalid characters: percent-encode them, such as %20 for a space")
	}
	return nil
}

// validateSinks checks the syntax of the sink and the dead-letter sink. It does not resolve object references, which
// requires a cluster.
func (r *resolver) validateSinks() {
	if r.spec.URL != nil && r.spec.Sink != nil {
		r.reject(SinkUnusable, "sink and url are mutually exclusive", "remove one of them", "sink", "url")
	}
	if r.spec.URL != nil {
		r.validateSinkURL("url", *r.spec.URL, false)
	}
	r.validateDestination("sink", r.spec.Sink)
	if r.spec.Delivery != nil {
		r.validateDestination("delivery.deadLetterSink", r.spec.Delivery.DeadLetterSink)
	}
}

func (r *resolver) validateDestination(field string, destination *Destination) {
	if destination == nil {
		return
	}
	hasRef := destination.Ref != nil
	if destination.URI != "" {
		r.validateSinkURL(field+".uri", destination.URI, hasRef)
	} else if !hasRef {
		r.reject(SinkUnusable, "destination is empty", "set ref or uri", field+".ref", field+".uri")
	}
}

// validateSinkURL checks the URL of a sink. allowRelative is for the uri of a destination that also has a ref: that
// URI is resolved against the address of the referenced object.
func (r *resolver) validateSinkURL(field, rawURL string, allowRelative bool) {
	if err := ValidateURL(rawURL); err != nil {
		r.rejectError(SinkUnusable, err, field)
		return
	}

	sinkURL, err := url.Parse(rawURL)
	switch {
	case err == nil && sinkURL.Fragment != "":
		r.reject(SinkUnusable, "URL has a fragment, which is never sent to the sink", "remove the fragment", field)
	case err == nil && sinkURL.User != nil:
		r.reject(SinkUnusable, "URL contains credentials, which would be visible in every pod's arguments",
			"remove the credentials", field)
	case err != nil, !allowRelative && !isAbsoluteHTTP(sinkURL):
		r.reject(SinkUnusable, "invalid URL",
			"must be an absolute http or https URL, such as http://name.namespace.svc.cluster.local/path", field)
	}
}

func isAbsoluteHTTP(u *url.URL) bool {
	return (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
}
