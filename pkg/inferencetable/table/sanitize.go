/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// MaxShortBytes bounds the strings of scalar and label columns, and each metadata value.
	MaxShortBytes = 64 << 10
	// MaxMetadataBytes bounds all metadata of a row. It is Kubernetes' limit for the annotations of an object.
	MaxMetadataBytes = 256 << 10
	// MetadataEntryBytes is the overhead that each metadata entry counts toward size limits, besides its key and value.
	MetadataEntryBytes = 64
)

// Sanitize makes an exchange from an untrusted event or file safe for every reader: all strings become valid UTF-8,
// and short strings, the metadata and the time are bounded. It reports whether anything was truncated.
func (x *Exchange) Sanitize() (isTruncated bool) {
	x.Time = min(max(x.Time, 0), MaxTimestamp)

	for _, offset := range longStringOffsets {
		field := x.stringAt(offset)
		*field = strutil.ValidUTF8(*field)
	}
	isTruncated = x.SanitizeShortColumns()
	if !isMetadataValid(x.Metadata) {
		isTruncated = x.sanitizeMetadata() || isTruncated
	}
	return isTruncated
}

// SanitizeShortColumns is the part of [Exchange.Sanitize] for short columns. A blank value becomes NULL, because
// reports put stored values into filters, which refuse a blank one. Sanitize also empties blank metadata values.
func (x *Exchange) SanitizeShortColumns() (isTruncated bool) {
	for _, offset := range shortStringOffsets {
		if field := x.stringAt(offset); *field != "" {
			isTruncated = isTruncated || len(*field) > MaxShortBytes
			*field = strutil.NonBlank(toShortUTF8(*field))
		}
	}
	return isTruncated
}

// ShortStringBytes returns the exact size of the short strings, which [Exchange.SizeBytes] only estimates.
func (x *Exchange) ShortStringBytes() (size int64) {
	for _, offset := range shortStringOffsets {
		size += int64(len(*x.stringAt(offset)))
	}
	return size
}

// WithoutBlank applies the rule of [Exchange.SanitizeShortColumns] for blanks to one value, because an earlier release
// has stored them. It returns false for NULL.
func (c *Column) WithoutBlank(value Value) (_ Value, isSet bool) {
	hasShortStrings := c.Type == TypeMap || c.IsShort()
	if value.Text == "" || !hasShortStrings {
		return value, true
	}
	value.Text = strutil.NonBlank(value.Text)
	return value, value.Text != "" || c.Type == TypeMap
}

func isMetadataValid(metadata map[string]string) bool {
	size := 0
	for name, value := range metadata {
		size += MetadataEntryBytes + len(name) + len(value)
		isValid := utf8.ValidString(name) && utf8.ValidString(value) && value == strutil.NonBlank(value)
		if max(len(name), len(value)) > MaxShortBytes || !isValid {
			return false
		}
	}
	return size <= MaxMetadataBytes
}

// sanitizeMetadata keeps the entries that fit, in the order of their names, so that the result is deterministic.
func (x *Exchange) sanitizeMetadata() (isTruncated bool) {
	sanitized := make(map[string]string, len(x.Metadata))
	size := 0
	for _, name := range slices.Sorted(maps.Keys(x.Metadata)) {
		value := x.Metadata[name]
		isTruncated = isTruncated || max(len(name), len(value)) > MaxShortBytes
		name = toShortUTF8(name)
		value = strutil.NonBlank(toShortUTF8(value))

		size += MetadataEntryBytes + len(name) + len(value)
		if size > MaxMetadataBytes {
			isTruncated = true
			break
		}
		sanitized[name] = value
	}
	x.Metadata = sanitized
	return isTruncated
}

// toShortUTF8 clips a text to MaxShortBytes of valid UTF-8. It is idempotent, so a row's hash is stable across reads.
func toShortUTF8(text string) string {
	text = strutil.ValidUTF8(text[:min(len(text), MaxShortBytes)])
	if len(text) > MaxShortBytes {
		// Truncate again, because replacing invalid bytes made the text longer. Drop a character that the cut splits.
		text = strings.ToValidUTF8(text[:MaxShortBytes], "")
	}
	return text
}

const maxExcerptRunes = 300

// Excerpt returns a text as one line of at most 300 characters. A longer text loses its middle. Bidi control
// characters are removed, because the one that ends their effect may be cut off. Never parse the result.
func Excerpt(text string) string {
	// Scan only this many bytes at each end of a text. They usually fill the excerpt, even with white space collapsed.
	const maxScannedBytes = 4 * maxExcerptRunes

	if len(text) > 2*maxScannedBytes {
		text = text[:maxScannedBytes] + " … " + text[len(text)-maxScannedBytes:]
	}
	text = strings.Map(search.DropBidiControl, strings.ToValidUTF8(text, ""))
	return strutil.Abridge(strings.Join(strings.Fields(text), " "), maxExcerptRunes)
}
