/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Timestamp is a time in microseconds since the Unix epoch. In JSON it is an RFC 3339 string.
type Timestamp int64

// MaxTimestamp is 9999-12-31, the last day that RFC 3339 can express.
const MaxTimestamp Timestamp = 253402214400_000000

// MaxClockSkew is how far the clock of a sender may be ahead of the table server's.
const MaxClockSkew = 5 * time.Minute

// MinPlausibleTime is the release date of CloudEvents 1.0. A clock that shows an earlier time is wrong.
var MinPlausibleTime = time.Date(2019, 10, 24, 0, 0, 0, 0, time.UTC)

// NewTimestamp truncates t to microseconds.
func NewTimestamp(t time.Time) Timestamp {
	return Timestamp(t.UnixMicro())
}

// Time returns the timestamp in UTC.
func (t Timestamp) Time() time.Time {
	return time.UnixMicro(int64(t)).UTC()
}

// MarshalJSON implements [json.Marshaler].
func (t Timestamp) MarshalJSON() ([]byte, error) {
	return json.Marshal(t.Time())
}

// UnmarshalJSON implements [json.Unmarshaler].
func (t *Timestamp) UnmarshalJSON(data []byte) error {
	var parsed time.Time
	if err := json.Unmarshal(data, &parsed); err != nil {
		return err
	}
	*t = NewTimestamp(parsed)
	return nil
}

// Key identifies an exchange, and is the sort key of query results.
type Key struct {
	Time          Timestamp
	CorrelationID string
}

// ParseKey is the inverse of [Key.String].
func ParseKey(text string) (Key, error) {
	micros, correlationID, hasID := strings.Cut(text, "-")
	timestamp, err := strconv.ParseInt(micros, 10, 64)
	if err != nil || !hasID || Timestamp(timestamp) > MaxTimestamp {
		return Key{}, Invalidf("invalid exchange key %.100q: must be MICROSECONDS-CORRELATION_ID", text)
	}
	return Key{Time: Timestamp(timestamp), CorrelationID: correlationID}, nil
}

// String returns the key as MICROSECONDS-CORRELATION_ID.
func (k Key) String() string {
	return fmt.Sprintf("%d-%s", k.Time, k.CorrelationID)
}

// MarshalText makes a key a string in JSON, which a client can pass back as it is.
func (k Key) MarshalText() ([]byte, error) {
	return []byte(k.String()), nil
}

// UnmarshalText implements [encoding.TextUnmarshaler].
func (k *Key) UnmarshalText(text []byte) (err error) {
	*k, err = ParseKey(string(text))
	return err
}

// Compare orders keys by time, and then by correlation ID.
func (k Key) Compare(other Key) int {
	return cmp.Or(cmp.Compare(k.Time, other.Time), cmp.Compare(k.CorrelationID, other.CorrelationID))
}

// TimeRange is a period that includes both its ends.
type TimeRange struct {
	Min, Max Timestamp
}

// Overlaps reports whether two periods have a time in common.
func (r TimeRange) Overlaps(other TimeRange) bool {
	return max(r.Min, other.Min) <= min(r.Max, other.Max)
}

// Intersect returns the times that two periods have in common. If there are none, the result overlaps no period.
func (r TimeRange) Intersect(other TimeRange) TimeRange {
	return TimeRange{Min: max(r.Min, other.Min), Max: min(r.Max, other.Max)}
}

// Contains reports whether all of other is within r.
func (r TimeRange) Contains(other TimeRange) bool {
	return r.Min <= other.Min && other.Max <= r.Max
}
