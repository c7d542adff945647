/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import (
	"cmp"
	"math"
	"net/url"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// BaggageHeader is the request header of W3C Baggage.
const BaggageHeader = "Baggage"

// Source says where the sidecar finds an attribute's value in each exchange.
type Source struct {
	// Header is the case-insensitive name of a request header. If the request has the header, its value is added to both
	// the request and the response event. Header values count toward the 4 KiB limit, after the fixed values. Headers
	// that carry credentials are rejected: Authorization, Proxy-Authorization, Cookie, Set-Cookie, and any that match the
	// cluster's deny list.
	// +optional
	Header string `json:"header,omitempty" yaml:"header,omitempty"`
	// Field is the dotted path of a string, number or boolean in a JSON request, such as metadata.feature. If the request
	// has the field, its value is added to both the request and the response event, unless payload is None. Field values
	// count toward the 4 KiB limit, after header values. The attribute cannot be used in sampling.by, or with the mode
	// response. A path that matches the cluster's deny list is rejected.
	// +optional
	Field string `json:"field,omitempty" yaml:"field,omitempty"`
	// Baggage is the case-sensitive key of a member of the request's W3C baggage header. Its value is percent-decoded, and
	// follows the rules of header.
	// +optional
	Baggage string `json:"baggage,omitempty" yaml:"baggage,omitempty"`
	// ResponseHeader is like header, for a header or a trailer of the response. The request event does not include
	// the attribute.
	// +optional
	ResponseHeader string `json:"responseHeader,omitempty" yaml:"responseHeader,omitempty"`
	// ResponseField is like field, for a JSON response or the merged form of an LLM's stream. The request event lacks the
	// attribute. It can be used with the mode response.
	// +optional
	ResponseField string `json:"responseField,omitempty" yaml:"responseField,omitempty"`
	// Scale multiplies a number from a header, a field or baggage, and rounds it, because a Trigger compares only integers
	// of 32 bits. A value that is no number, or does not fit, is listed in omittedattributes.
	// +optional
	// +kubebuilder:validation:Minimum=1
	Scale int32 `json:"scale,omitempty" yaml:"scale,omitempty"`
}

// Kinds returns the names of the fields that have a key. A valid Source has exactly one.
func (s Source) Kinds() []string {
	return SetKinds("header", s.Header, "field", s.Field, "baggage", s.Baggage,
		"responseHeader", s.ResponseHeader, "responseField", s.ResponseField)
}

// SetKinds takes pairs of a kind of source and its key, and returns the kinds that have a key.
func SetKinds(pairs ...string) (kinds []string) {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			kinds = append(kinds, pairs[i])
		}
	}
	return kinds
}

// Key returns the name of the header or of the baggage member, or the path of the field.
func (s Source) Key() string {
	return cmp.Or(s.Header, s.Baggage, s.ResponseHeader, s.Path())
}

// Path returns the path of the field if the value is a part of a body, and otherwise an empty string.
func (s Source) Path() string {
	return cmp.Or(s.Field, s.ResponseField)
}

// IsResponse reports whether the value comes from the response.
func (s Source) IsResponse() bool {
	return s.ResponseHeader != "" || s.ResponseField != ""
}

// CountsTokens reports whether only its scale tells s from a secret token, as for the header X-Compute-Tokens.
func (s Source) CountsTokens() bool {
	isPlural := strings.HasSuffix(strings.ToLower(s.Key()), "tokens")
	return s.Scale != 0 && s.Baggage == "" && isPlural && mayNameSecretToken(s.Key())
}

// Validate returns an error unless s has one key that can be the source of an attribute.
func (s Source) Validate() error {
	switch header := strings.ToLower(s.ResponseHeader); {
	case len(s.Kinds()) != 1:
		return fixable.Errorf("must have one of header, field, baggage, responseHeader and responseField").
			WithRemedy("only these take a scale")
	case s.Scale < 0:
		return fixable.Errorf("scale must be at least 1").WithRemedy("use a factor such as 1000")
	case s.Baggage != "" && ValidateHeader(s.Baggage) != nil: // A key has the syntax of a header's name.
		return fixable.Errorf("baggage key %q is malformed or refers to a credential", s.Baggage).
			WithRemedy("use the key of one member, such as tenant or user.id")
	case s.Path() != "":
		return validatePath(s.Path(), s.ResponseField != "")
	case header == "grpc-message" || header == "grpc-status-details-bin":
		return fixable.Errorf("%s may quote the request, so it is logged as a body", header).
			WithRemedy("filter on the attribute grpcstatus")
	default:
		return ValidateHeader(s.Key())
	}
}

// BaggageValue returns the decoded value of the last member with the key in a W3C baggage header, or an empty string.
// isValid is false if the value is not percent-encoded correctly.
func BaggageValue(baggage, key string) (value string, isValid bool) {
	for member := range strings.SplitSeq(baggage, ",") {
		member, _, _ = strings.Cut(member, ";")
		if name, encoded, isPair := strings.Cut(member, "="); isPair && strings.Trim(name, " \t") == key {
			value = strings.Trim(encoded, " \t")
		}
	}
	value, err := url.PathUnescape(value)
	return toValidUTF8(value), err == nil
}

// IsNumber reports whether [Scale] can read a value.
func IsNumber(value string) bool {
	_, err := strconv.ParseFloat(value, 64)
	return err == nil
}

// Scale multiplies a decimal number, and rounds it half away from zero. ok is false unless that gives a 32-bit integer.
func Scale(value string, factor int32) (scaled string, ok bool) {
	number, err := strconv.ParseFloat(value, 64)
	// Keep only the 15 digits that a float64 holds exactly, or 0.285 times 100 would be below 28.5.
	number, _ = strconv.ParseFloat(strconv.FormatFloat(number*float64(factor), 'g', 15, 64), 64)
	number = math.Round(number)
	return strconv.Itoa(int(number)), err == nil && number >= math.MinInt32 && number <= math.MaxInt32
}
