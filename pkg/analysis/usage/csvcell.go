/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"regexp"
	"strings"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// maxCellBytes is below Excel's limit of 32,767 characters, beyond which a text spills into the next row.
const maxCellBytes = 32_000

var (
	// plainNumber matches a number that a spreadsheet shows as it is written.
	plainNumber = regexp.MustCompile(`^-?(0|[1-9]\d{0,10})(\.\d+)?$`)
	// numericID matches IDs that a spreadsheet would corrupt by reading them as numbers: 007, 12e345, or 12+ digits.
	numericID = regexp.MustCompile(`^\d+([eE]\d+)?$`)
	// formulaStart matches the start of a spreadsheet formula: see https://owasp.org/www-community/attacks/CSV_Injection.
	formulaStart = regexp.MustCompile(`(^|;)([\s"]*[-=+@])`)
)

// CSVCell returns a value as one line that a spreadsheet neither runs nor rounds: =1+1 and 007 get an apostrophe
// before them. Quotes would not protect a line break in the locales that split cells at semicolons. A value is
// truncated after 32,000 bytes.
func CSVCell(value string) string {
	switch {
	case plainNumber.MatchString(value):
		return value
	case numericID.MatchString(value):
		return strutil.Truncate("'"+value, maxCellBytes)
	}
	line := strings.Join(strings.FieldsFunc(strutil.Truncate(value, maxCellBytes), unicode.IsControl), " ")
	return strutil.Truncate(formulaStart.ReplaceAllString(line, "$1'$2"), maxCellBytes)
}
