/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package printer

import (
	"fmt"
	"hash/crc32"
	"strconv"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// checksumDigits is the number of hexadecimal digits at the end of a short ID.
const checksumDigits = 4

// ShortID returns the time of an exchange in base 36, followed by a checksum of its correlation ID. The time lets a
// lookup skip almost all files, which a prefix of the correlation ID would not.
func ShortID(x *table.Exchange) string {
	checksum := uint16(crc32.ChecksumIEEE([]byte(x.CorrelationID)))
	return fmt.Sprintf("%s%0*x", strconv.FormatInt(int64(x.Time), 36), checksumDigits, checksum)
}

// ShortIDTime returns the time in a short ID, or false if id cannot be one.
func ShortIDTime(id string) (table.Timestamp, bool) {
	micros, err := strconv.ParseInt(id[:max(len(id)-checksumDigits, 0)], 36, 64)
	timestamp := table.Timestamp(micros)
	return timestamp, err == nil && timestamp >= 0 && timestamp < table.MaxTimestamp
}
