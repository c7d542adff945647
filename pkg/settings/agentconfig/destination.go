/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// Stdout is the special Destination URL that prints each event to standard output as one line of JSON.
const Stdout = "stdout"

// Unresolved is the special Destination URL of a sink without an address, such as a Broker that does not exist yet.
// The agent buffers events as in any outage, until later settings name the address.
const Unresolved = "unresolved"

// Destination is a sink or dead letter sink.
type Destination struct {
	// URL is an absolute http or https URL, Stdout or Unresolved.
	URL string `yaml:"url,omitempty"`
	// CACerts are PEM-encoded CA certificates to trust in addition to the system roots.
	CACerts string `yaml:"caCerts,omitempty"`
	// SkipVerify disables TLS certificate verification. Only KServe's arguments set it.
	SkipVerify bool `yaml:"skipVerify,omitempty"`
	// Audience is the OIDC audience of the token that the sink requires.
	Audience string `yaml:"audience,omitempty"`
}

func (d Destination) validateURL() error {
	if d.URL == "" || d.URL == Stdout || d.URL == Unresolved {
		return nil
	}
	_, err := ParseURL(d.URL)
	return err
}

var errMissingURL = fixable.Errorf("url: must be set together with the other fields").
	WithRemedy("add the URL here, even if --sink has it too")

// DiscardUnusableSinkFields removes the fields of the sink and the dead letter sink that cannot have an effect, and
// returns an error for each: all fields of a sink without a URL, and CACerts without a certificate. It is for
// hand-written settings. The controller checks its own before it serves them.
func (s *Settings) DiscardUnusableSinkFields() error {
	err := s.Sink.discardUnusableFields("sink")
	if deadLetterSink := s.Delivery.DeadLetterSink; deadLetterSink != nil {
		err = errors.Join(err, deadLetterSink.discardUnusableFields("delivery.deadLetterSink"))
		if deadLetterSink.URL == "" {
			s.Delivery.DeadLetterSink = nil
		}
	}
	return err
}

func (d *Destination) discardUnusableFields(path string) error {
	switch {
	case d.URL == "" && *d != Destination{}:
		*d = Destination{}
		return fmt.Errorf("%s.%w", path, errMissingURL)
	case d.CACerts != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(d.CACerts)):
		d.CACerts = ""
		return fixable.Errorf("%s.caCerts: must contain a PEM-encoded certificate", path).
			WithRemedy("write the certificate itself, not a path or base64, and keep its line breaks with YAML's |")
	default:
		return nil
	}
}

// ParseURL parses and validates the URL of a sink. The error does not include the URL, because its query string may
// contain a secret.
func ParseURL(rawURL string) (*url.URL, error) {
	sinkURL, err := url.Parse(rawURL)
	if err != nil || !isValidSinkURL(sinkURL) {
		return nil, errors.New(
			"URL must be absolute, use http or https, and contain no credentials, fragment or spaces")
	}
	return sinkURL, nil
}

func isValidSinkURL(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Host != "" && u.User == nil && u.Fragment == "" && !strings.Contains(u.RawQuery, " ")
}
