/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// NumberPattern matches what [ParseNumber] accepts, in the syntax of both Go and Java. It is for query engines.
const NumberPattern = `\A-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][-+]?[0-9]+)?\z`

// ParseNumber parses a number in JSON's syntax, without spaces around it. One that is too large becomes infinite.
func ParseNumber(text string) (number float64, isNumber bool) {
	isDigit := func(c byte) bool { return '0' <= c && c <= '9' }
	if text == "" || (text[0] != '-' && !isDigit(text[0])) || !isDigit(text[len(text)-1]) || !jsonview.IsValid(text) {
		return 0, false
	}
	number, _ = strconv.ParseFloat(text, 64) // The syntax is valid.
	return number, true
}

// OrdersAttribute reports whether the comparison reads a metadata attribute as a number, as permille>800 does. With
// the beginning of a pseudonym it compares text instead, which is how a query finds the pseudonyms of a key.
func (c Comparison) OrdersAttribute() bool {
	return c.Operator.HasOrder() && c.ParsedField().IsMetadata() && !strings.HasPrefix(c.Value, pseudonym.Prefix)
}
