/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package values

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// fileExtensions rule out file names that resemble email addresses, such as icon@2x.png and getty@tty1.service.
var fileExtensions = strings.Fields("png jpg jpeg gif svg webp js css json service socket slice timer")

// findEmail finds the address around the @ at i.
func findEmail(text string, i int) (start, end int) {
	start, end = localPartStart(text, i), domainEnd(text, i+1)
	if isEscape(text, start-1) {
		start++
	}
	if start >= i || end == 0 {
		return 0, 0
	}
	domain := text[i+1 : end]
	release := strings.TrimPrefix(domain, "v")
	dot := skip(release, 0, isDigit)
	isVersion := dot > 0 && at(release, dot) == '.' && isDigit(at(release, dot+1))
	isFile := isLabel(domain[strings.LastIndexByte(domain, '.')+1:], fileExtensions)
	precedesPath := at(text, end) == ':' && isOneOf(at(text, end+1), "/~")
	isRemote := text[start:i] == "git" || precedesPath
	user := start
	if at(text, start-1) == ':' {
		user = skipBack(text, start-1, isBase64URL)
	}
	inURL := strings.HasSuffix(text[:user], "://")
	if isVersion || isFile || isRemote || inURL {
		return 0, 0
	}
	return start, end
}

// localPartStart returns where the email address whose @ is at i begins: at a letter, a digit or an underscore.
func localPartStart(text string, i int) int {
	start := i
	for previous := rune(0); i > 0; {
		r, size := utf8.DecodeLastRuneInString(text[:i])
		i -= size
		switch {
		case r == '_' || continuesWord(previous, r):
			start, previous = i, r
		case !strings.ContainsRune(".+-%'’", r):
			return start
		}
	}
	return start
}

// domainEnd returns the end of the domain name at i, or 0. Its last label has two or more letters.
func domainEnd(text string, i int) int {
	end, previous := 0, rune(0)
	lastLabel := -1 // How many letters follow the last dot, or -1 if anything else does.
	for n, r := range text[i:] {
		switch {
		case r == '.' && previous != 0:
			previous, lastLabel = 0, 0
		case r == '-' && previous != 0:
			lastLabel = -1
		case !continuesWord(previous, r):
			return end
		case lastLabel < 0 || unicode.IsDigit(r):
			previous, lastLabel = r, -1
		default:
			previous = r
			if lastLabel++; lastLabel >= 2 {
				end = i + n + utf8.RuneLen(r)
			}
		}
	}
	return end
}

// continuesWord reports whether r belongs to the same word as its neighbour, which is 0 if there is none. A change to
// or from a script without spaces, such as Chinese, counts as a word boundary.
func continuesWord(neighbour, r rune) bool {
	inWord := unicode.IsLetter(r) || unicode.IsDigit(r) || unicode.IsMark(r)
	return inWord && (neighbour == 0 || isUnspaced(neighbour) == isUnspaced(r))
}

func isUnspaced(r rune) bool {
	return r >= utf8.RuneSelf &&
		(r == 'ー' || unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai))
}

var (
	ipLabels      = strings.Fields("ip ips addr address host dns nameserver ping")
	versionLabels = strings.Fields("version ver release")
)

// findIPv4 finds an IPv4 address at i. It skips loopback addresses, netmasks, 0.0.0.0 and likely version numbers.
func findIPv4(text string, i int) (start, end int) {
	var octets [4]int
	end = i - 1
	for n := range octets {
		first := end + 1
		end = skip(text, first, isDigit)
		lacksDot := n < 3 && at(text, end) != '.'
		if end == first || end-first > 3 || lacksDot {
			return 0, 0
		}
		if octets[n], _ = strconv.Atoi(text[first:end]); octets[n] > 255 {
			return 0, 0
		}
	}
	before, after := at(text, i-1), at(text, end)
	hasNumberBefore := before == '.' && isDigit(at(text, i-2))
	hasNumberAfter := after == '.' && isDigit(at(text, end+1))
	isLonger := hasNumberBefore || hasNumberAfter || isAlnum(after)
	if isLonger || octets[0] == 0 || octets[0] == 127 || octets[0] == 255 {
		return 0, 0
	}
	// Small numbers, as in 1.2.3.4, suggest a version, a section number or an OID. Only one IP address in 500 has them.
	isSmall := octets[0] != 10 && octets[0] < 100 && octets[1] < 10 && min(octets[0], octets[2]) < 10
	isMajor := octets == [4]int{octets[0]}
	isProduct := before == '/' && isUpper(at(text, skipBack(text, i-1, isLetter)))
	isPinned := before == '=' && isOneOf(at(text, i-2), "=<>~")
	hasPortOrPrefix := isOneOf(after, ":/") && isDigit(at(text, end+1))
	looksLikeVersion := (isSmall || isMajor || isProduct || isPinned) && !isLabelled(text, i, 2, ipLabels)
	isVersion := looksLikeVersion || isLabelled(text, i, 1, versionLabels)
	if isVersion && !hasPortOrPrefix {
		return 0, 0
	}
	return i, end
}

// findIPv6 finds the forms of RFC 4291, section 2.2. An IPv4 address at the end is left to findIPv4.
func findIPv6(text string, i int) (start, end int) {
	// Require at least three digits in the first group, which rules out times, MAC addresses and fingerprints.
	first := skip(text, i, isHex) - i
	if first < 3 || at(text, i+first) != ':' {
		return 0, 0
	}
	groups, compressed := 0, false
	for next := i; groups < 8; {
		last := skip(text, next, isHex)
		if last == next || last-next > 4 || isAlnum(at(text, last)) {
			break
		}
		groups, end = groups+1, last
		if !compressed && strings.HasPrefix(text[end:], "::") {
			compressed, end = true, end+2
			next = end
		} else if at(text, end) == ':' {
			next = end + 1
		} else {
			break
		}
	}
	// A short address needs an assigned prefix (2000::/3, fc00::/7, fe80::/10), to rule out abc::def and x[100::2].
	hasPrefix := first == 4 && isOneOf(text[i], "23fF") && groups > 1 && strings.ContainsAny(text[i:end], digits)
	isShortAddress := compressed && (groups >= 4 || hasPrefix)
	if groups == 8 || isShortAddress {
		return i, end
	}
	return 0, 0
}
