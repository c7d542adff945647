/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package values

import (
	"cmp"
	"strings"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload/redaction/internal/sieve"
)

// An anchor is how the text begins where a rule finds a value. Similar anchors share a group of the sieve.
type anchor struct {
	group int
	shape sieve.Shape
}

// inNumber marks the digits, and the bytes that can separate their groups.
var inNumber = func() (table [256]bool) {
	for b := range table {
		table[b] = isDigit(byte(b)) || b >= utf8.RuneSelf || isOneOf(byte(b), " -.()/+")
	}
	return table
}()

func isInNumber(b byte) bool { return inNumber[b] }

func anyOf(set string) sieve.Class { return func(b byte) bool { return isOneOf(b, set) } }

var (
	numberAnchors = []anchor{{0, sieve.Shape{isDigit}.Fill(isInNumber)}}
	phoneAnchors  = append(numberAnchors, anchor{1, sieve.Shape{anyOf("+("), anyOf(digits + "+(")}.Fill(isInNumber)})
	emailAnchors  = []anchor{{2, sieve.Literal("@")}}
	pemAnchors    = []anchor{{3, sieve.Literal("-----BE")}}
	bearerAnchors = []anchor{{4, sieve.Caseless("bearer ")}}
	headerAnchors = []anchor{{4, sieve.Caseless(authorizationHeader)}}
	curlAnchors   = []anchor{{1, sieve.Literal("curl ")}}
	jwtAnchors    = []anchor{{7, sieve.Literal(".eyJ")}}
	ibanAnchors   = []anchor{{5, sieve.Shape{isLetter, isLetter, isDigit, isDigit}}}
	ipv6Anchors   = []anchor{{6, sieve.Shape{isHex, isHex, isHex}.Fill(anyOf(hexDigits + ":"))}}
	urlAnchors    = []anchor{{7, sieve.Literal("://")}}
)

func apiKeyAnchors() (anchors []anchor) {
	for _, key := range apiKeys {
		for _, prefix := range key.prefixes {
			// A prefix joins a group in which the place of its punctuation or its digit keeps ordinary words out.
			group := cmp.Or(map[int]int{1: 1, 2: 7, 3: 5, 5: 4, 6: 4, 7: 4}[strings.IndexAny(prefix, "-_.8")], 3)
			anchors = append(anchors, anchor{group, sieve.Literal(prefix).Fill(key.class)})
		}
	}
	return anchors
}

// startsToken reports whether nextToken, from the start of the text, stops at i.
func startsToken(text string, i int) bool {
	if isEscape(text, i-1) {
		return false
	}
	return !isAlnum(text[i]) || !isAlnum(at(text, i-1)) || isEscape(text, i-2)
}

// countDigits counts the digits of the number at i, in all its groups, as far as any rule cares.
func countDigits(text string, i int) (count int) {
	const enough, maxGapBytes = 12, 6
	for gap := 0; i < len(text) && inNumber[text[i]] && count < enough && gap <= maxGapBytes; i++ {
		if gap++; isDigit(text[i]) {
			count, gap = count+1, 0
		}
	}
	return count
}
