/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package metadata validates the user-defined CloudEvents extension attributes that a logger derives from
// annotations, labels, request headers, request fields and literal values. The webhook, the reconcilers and the agent
// share it, so that they apply the same rules. It does no I/O.
package metadata

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// Limits on the metadata attributes of an event.
const (
	// MaxNameLength is the maximum length of an attribute name, as CloudEvents 1.0 recommends.
	MaxNameLength = 20
	// MaxAttributes is the maximum number of metadata attributes.
	MaxAttributes = 32
	// MaxValueBytes is the maximum size of one value.
	MaxValueBytes = 1 << 10
	// MaxTotalBytes is the maximum combined Size of the metadata attributes.
	MaxTotalBytes = 4 << 10
	// ReservedBytes is the part of MaxTotalBytes that a team's attributes leave free if a ClusterLoggerBinding lists a
	// header or a field, whose value is not known in advance.
	ReservedBytes = MaxNameLength + MaxValueBytes
)

// MaxHeaderBytes limits the HTTP headers that carry all attributes of an event, the agent's own included. Servers
// commonly accept 8 KiB of headers, which must also hold a bearer token and the attributes that a Broker adds.
const MaxHeaderBytes = 6 << 10

var namePattern = regexp.MustCompile(fmt.Sprintf(`^[a-z][a-z0-9]{0,%d}$`, MaxNameLength-1))

// maxFieldBytes limits the path of a field.
const maxFieldBytes = 128

// stepPattern matches a step of a path. It has no character that means something to gjson, or needs an escape in JSON.
var stepPattern = regexp.MustCompile(`^[\w/-]+( +[\w/-]+)*$`)

// Object holds the annotations and labels of the Kubernetes object that attribute values are read from.
type Object struct {
	Annotations map[string]string
	Labels      map[string]string
	// NamespaceAnnotations and NamespaceLabels are those of the object's namespace.
	NamespaceAnnotations map[string]string
	NamespaceLabels      map[string]string
}

// DefaultName derives an attribute name from an annotation key or a header name. It lowercases the part after the last
// slash and drops every character other than a-z and 0-9, so "example.com/Cost-Center" becomes "costcenter". The result
// might be invalid; check it with ValidateName.
func DefaultName(key string) string {
	name := key[strings.LastIndex(key, "/")+1:]
	return strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9':
			return r
		case r >= 'A' && r <= 'Z':
			return unicode.ToLower(r)
		default:
			return -1
		}
	}, name)
}

// ValidateName returns an error if name is reserved or does not match ^[a-z][a-z0-9]{0,19}$. Knative's Trigger
// filters accept no other names.
func ValidateName(name string) error {
	if !namePattern.MatchString(name) {
		return fmt.Errorf("invalid attribute name %q: must be 1 to %d characters a-z or 0-9, starting with a letter",
			name, MaxNameLength)
	}
	return CheckNotReserved(name)
}

// CheckNotReserved returns an error if a configuration must not choose name for an attribute.
func CheckNotReserved(name string) error {
	for _, prefix := range reservedPrefixes {
		if strings.HasPrefix(name, prefix) {
			return fmt.Errorf("attribute name %q is reserved, as are all names that begin with %q", name, prefix)
		}
	}
	if IsReserved(name) {
		return fmt.Errorf("attribute name %q is reserved by CloudEvents, Knative or Sidenote", name)
	}
	return nil
}

// validatePath returns an error unless path names a field of a JSON body: at most 128 bytes of names that are separated
// by dots, and consist of ASCII letters, digits, underscores, hyphens, slashes and inner spaces.
func validatePath(path string, allowsWildcard bool) error {
	for step := range strings.SplitSeq(path, ".") {
		switch {
		case step == "*" && !allowsWildcard:
			return fixable.Errorf("invalid field %q: only a responseField can have the step *", path).
				WithRemedy("select one element by its index, as in instances.0.country")
		case len(path) > maxFieldBytes, step != "*" && !stepPattern.MatchString(step):
			return fixable.Errorf("invalid field %q", path).WithRemedy("join the names of JSON objects and of their field "+
				"with dots, as in metadata.feature, in at most %d bytes", maxFieldBytes)
		}
	}
	return nil
}

// ValidateValue returns an error if value exceeds MaxValueBytes or is not a valid CloudEvents String. The
// specification's type system requires Unicode without control characters (including newlines) and noncharacters. The
// error never contains the value, which might be a secret.
func ValidateValue(value string) error {
	if len(value) > MaxValueBytes {
		return fmt.Errorf("value is %d bytes long: must be at most %d bytes", len(value), MaxValueBytes)
	}
	if !utf8.ValidString(value) {
		return errors.New("value is not valid UTF-8")
	}

	for _, r := range value {
		if unicode.IsControl(r) {
			return fmt.Errorf("value contains the control character %U: must be one line of printable characters", r)
		}
		if isNoncharacter(r) {
			return fmt.Errorf("value contains the Unicode noncharacter %U, which CloudEvents forbids", r)
		}
	}
	return nil
}

// isNoncharacter reports whether r is in U+FDD0..U+FDEF or is one of the last two code points of a Unicode plane.
func isNoncharacter(r rune) bool {
	return (r >= 0xfdd0 && r <= 0xfdef) || r&0xfffe == 0xfffe
}

// Set maps the names of an event's metadata attributes to their values. Use Add to enforce the limits.
type Set map[string]string

// Add adds an attribute. It returns an error and leaves the set unchanged if the name or value is invalid, the name
// is a duplicate, or the set would exceed MaxAttributes or MaxTotalBytes. Earlier attributes therefore take
// precedence. The error never contains the value.
func (s Set) Add(name, value string) error {
	if err := ValidateName(name); err != nil {
		return err
	}
	if err := ValidateValue(value); err != nil {
		return fmt.Errorf("attribute %q: %w", name, err)
	}
	if _, exists := s[name]; exists {
		return fmt.Errorf("duplicate attribute %q", name)
	}
	if len(s) == MaxAttributes {
		return fmt.Errorf("attribute %q exceeds the limit of %d attributes per event", name, MaxAttributes)
	}
	if totalBytes := s.size() + Size(name, value); totalBytes > MaxTotalBytes {
		return fmt.Errorf("attribute %q brings the total size of attributes to %d bytes: must be at most %d bytes%s",
			name, totalBytes, MaxTotalBytes, s.sizeHint(value))
	}

	s[name] = value
	return nil
}

// AddArgument adds an attribute from a command-line argument of the form name=value. The value may contain "=".
func (s Set) AddArgument(argument string) error {
	name, value, found := strings.Cut(argument, "=")
	if !found {
		return errors.New(`missing "=": must have the form attribute=value`)
	}
	return s.Add(name, value)
}

func (s Set) size() int {
	total := 0
	for name, value := range s {
		total += Size(name, value)
	}
	return total
}

// sizeHint returns a suffix for the error about exceeding MaxTotalBytes, which explains that some values count more
// than once. It returns "" unless newValue or a value in s needs percent-encoding.
func (s Set) sizeHint(newValue string) string {
	isSafe := IsHeaderSafe(newValue)
	for _, value := range s {
		isSafe = isSafe && IsHeaderSafe(value)
	}
	if isSafe {
		return ""
	}
	return " (a value with characters outside ASCII, or with a space at either end, counts up to four times)"
}

// Size returns the number of bytes that an attribute adds to an event: its name and value, and its pair in
// cloudevent.EncodedAttributes if it has one. Empty attributes are not sent.
func Size(name, value string) int {
	switch {
	case value == "":
		return 0
	case IsHeaderSafe(value):
		return len(name) + len(value)
	default:
		pairBytes := len("&") + len(name) + len("=") + len(percentEncode(value))
		return len(name) + len(toValidUTF8(value)) + pairBytes
	}
}
