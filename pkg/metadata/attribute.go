/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package metadata maps annotations, labels, headers of requests and fixed values
// to CloudEvents extension attributes. It is pure. Webhook, reconciler and agent
// all use it, so that they apply the same rules.
package metadata

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Bounds of what one logger may attach to its events. CloudEvents
// 1.0 recommends names of at most 20 characters, and intermediaries commonly
// take about 8 KiB of HTTP headers in all.
const (
	MaxNameLength = 20
	MaxAttributes = 32
	MaxValueBytes = 1 << 10
	MaxTotalBytes = 4 << 10
)

var validName = regexp.MustCompile(fmt.Sprintf(`^[a-z][a-z0-9]{0,%d}$`, MaxNameLength-1))

// Attribute is one CloudEvents extension attribute with a String value.
type Attribute struct {
	Name  string
	Value string
}

// Object has the annotations and labels that attributes come from.
type Object struct {
	Annotations, Labels map[string]string
}

// DefaultName derives an attribute's name from the key of an annotation or the
// name of a header: what follows the last slash, lower-cased, without characters
// other than a-z and 0-9. The result may still be invalid: ValidateName tells.
func DefaultName(key string) string {
	name := key[strings.LastIndex(key, "/")+1:]
	return strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9':
			return r
		case r >= 'A' && r <= 'Z':
			return r - 'A' + 'a'
		}
		return -1
	}, name)
}

// ValidateName says why a name can't be that of a metadata attribute: it must
// match ^[a-z][a-z0-9]{0,19}$ (Knative's Trigger filters accept no other names)
// and must not be reserved by CloudEvents, by Knative or by us.
func ValidateName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("%q is not a valid attribute name: write 1 to %d characters a-z and 0-9, beginning with a letter", name, MaxNameLength)
	}
	if Reserved(name) {
		return fmt.Errorf("%q is a reserved attribute name: CloudEvents, Knative or the event itself uses it", name)
	}
	return nil
}

// ValidateValue says why a value can't be a CloudEvents String (section 1.2,
// Type System): control characters, so newlines too, and code points that
// Unicode calls noncharacters are excluded. The message never quotes the
// value.
func ValidateValue(value string) error {
	if len(value) > MaxValueBytes {
		return fmt.Errorf("the value has %d bytes: at most %d can go into an attribute", len(value), MaxValueBytes)
	}
	if !utf8.ValidString(value) {
		return errors.New("the value is not valid UTF-8")
	}
	for _, r := range value {
		if r <= 0x1f || (r >= 0x7f && r <= 0x9f) {
			return fmt.Errorf("the value contains the control character %U, which CloudEvents forbids: write it on one line of printable text", r)
		}
		if (r >= 0xfdd0 && r <= 0xfdef) || r&0xfffe == 0xfffe {
			return fmt.Errorf("the value contains the noncharacter %U, which CloudEvents forbids", r)
		}
	}
	return nil
}

// Validate says why attributes can't go out together: too many or too large
// in all, a name twice, or an invalid name or value.
func Validate(attributes []Attribute) error {
	_, refused := Accept(attributes)
	return errors.Join(refused...)
}

// ParseArgument reads attribute=value, where everything after the first "="
// is the value. Validate checks both.
func ParseArgument(argument string) (Attribute, error) {
	name, value, found := strings.Cut(argument, "=")
	if !found {
		return Attribute{}, errors.New("missing \"=\": write attribute=value")
	}
	return Attribute{Name: name, Value: value}, nil
}

func sortByName(attributes []Attribute) {
	slices.SortFunc(attributes, func(a, b Attribute) int { return strings.Compare(a.Name, b.Name) })
}
