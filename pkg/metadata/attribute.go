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
	if IsReserved(name) {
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

// Set has the value of each attribute that an event carries, by its name. Add keeps it within the bounds.
type Set map[string]string

// Add adds an attribute, or says why an event can't carry it beside the others. So those that are added first take
// precedence. The error never quotes the value.
func (s Set) Add(name, value string) error {
	if err := ValidateName(name); err != nil {
		return err
	}
	if err := ValidateValue(value); err != nil {
		return fmt.Errorf("attribute %q: %w", name, err)
	}
	if _, isTaken := s[name]; isTaken {
		return fmt.Errorf("attribute %q is given twice", name)
	}
	if len(s) == MaxAttributes {
		return fmt.Errorf("attribute %q is one too many: at most %d can go into an event", name, MaxAttributes)
	}
	bytes := bytesOf(name, value)
	for name, value := range s {
		bytes += bytesOf(name, value)
	}
	if bytes > MaxTotalBytes {
		return fmt.Errorf("with attribute %q the attributes have %d bytes in all: at most %d can go into an event", name, bytes, MaxTotalBytes)
	}
	s[name] = value
	return nil
}

// bytesOf is what an attribute takes in an event. One without a value isn't sent.
func bytesOf(name, value string) int {
	if value == "" {
		return 0
	}
	return len(name) + len(value)
}

// AddArgument adds an attribute that is written as name=value. Everything after the first "=" is the value.
func (s Set) AddArgument(argument string) error {
	name, value, found := strings.Cut(argument, "=")
	if !found {
		return errors.New(`missing "=": write attribute=value`)
	}
	return s.Add(name, value)
}
