/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package values

import "strings"

// cardShapes are the ways in which cards are printed, the longest first.
var cardShapes = []string{
	"9999 9999 9999 9999 999", "9999 9999 9999 9999", "9999 999999 99999", "9999 9999 9999 999", "9999 999999 9999",
	"9999-9999-9999-9999-999", "9999-9999-9999-9999", "9999-999999-99999", "9999-9999-9999-999", "9999-999999-9999",
}

// issuers lists the leading digits and the usual card number length of the large payment networks (ISO/IEC 7812).
var issuers = []struct {
	from, to string
	length   int
}{
	{"4000", "4999", 16}, // Visa
	{"5100", "5599", 16}, // Mastercard
	{"2221", "2720", 16}, // Mastercard
	{"2200", "2204", 16}, // Mir
	{"3400", "3499", 15}, // American Express
	{"3700", "3799", 15}, // American Express
	{"3000", "3059", 14}, // Diners Club
	{"3600", "3699", 14}, // Diners Club
	{"3800", "3999", 14}, // Diners Club
	{"3528", "3589", 16}, // JCB
	{"6011", "6011", 16}, // Discover
	{"6440", "6599", 16}, // Discover, RuPay
	{"6200", "6299", 16}, // UnionPay
}

var cardLabels = strings.Fields("card cards cc creditcard pan visa mastercard maestro amex " +
	"karte kreditkarte kartennummer carte tarjeta 卡 カード 카드")

func findCard(text string, i int) (start, end int) {
	end = skip(text, i, isDigit)
	if end-i >= 12 && end-i <= 19 && isCard(text, i, end) {
		return i, end
	}
	if end-i != 4 {
		return 0, 0
	}
	for _, shape := range cardShapes {
		if end := matchShape(text, i, shape); end > 0 && isCard(text, i, end) {
			return i, end
		}
	}
	return 0, 0
}

// isCard reports whether text[start:end] passes the Luhn check, and has a known issuer or follows a word like "card".
func isCard(text string, start, end int) bool {
	length, sum := 0, 0
	for i := end - 1; i >= start; i-- {
		if isDigit(text[i]) {
			// Luhn's algorithm doubles every second digit from the right, and adds up the digits of the results.
			value := int(text[i]-'0') << (length % 2)
			sum += value/10 + value%10
			length++
		}
	}
	if sum%10 != 0 || sum == 0 || continuesRight(text, end) || isUnixTime(text[start:end]) {
		return false
	}
	if isLabelled(text, start, 6, cardLabels) {
		return true
	}
	if continuesLeft(text, start) || (text[start+4] == ' ' && inVector(text, start)) {
		return false
	}
	prefix, isGrouped := text[start:start+4], end-start > length
	for _, issuer := range issuers {
		if issuer.from <= prefix && prefix <= issuer.to {
			isLongCard := isGrouped && length == 19
			return length == issuer.length || isLongCard
		}
	}
	return false
}

// inVector reports whether i lies in a long space-separated list of numbers, which is data rather than a card number.
func inVector(text string, i int) bool {
	const reach, maxDigits = 80, 36
	inList := func(b byte) bool { return isDigit(b) || b == ' ' }
	near := text[max(0, i-reach):min(len(text), i+reach)]
	i = min(i, reach)
	list := near[skipBack(near, i, inList):skip(near, i, inList)]
	return len(list)-strings.Count(list, " ") > maxDigits
}

// ibanLengths lists the length of each country's IBANs, from SWIFT's registry for ISO 13616.
var ibanLengths = func() (lengths [26][26]int) {
	for length, countries := range map[int]string{
		15: "NO", 16: "BE", 18: "DK FI FK FO GL NL SD", 19: "MK SI", 20: "AT BA EE KZ LT LU MN XK", 21: "CH HR LI LV",
		22: "BG BH CR DE GB GE IE ME RS VA", 23: "AE GI IL IQ OM SO TL", 24: "AD CZ ES MD PK RO SA SE SK TN VG",
		25: "LY PT ST", 26: "IS TR", 27: "BI DJ FR GR IT MC MR SM", 28: "AL AZ BY CY DO GT HN HU LB NI PL SV",
		29: "BR EG PS QA UA", 30: "JO KW MU YE", 31: "MT SC", 32: "LC", 33: "RU",
	} {
		for country := range strings.FieldsSeq(countries) {
			lengths[country[0]-'A'][country[1]-'A'] = length
		}
	}
	return lengths
}()

func findIBAN(text string, i int) (start, end int) {
	if !isDigit(at(text, i+2)) || !isDigit(at(text, i+3)) || !isLetter(text[i+1]) {
		return 0, 0
	}
	length := ibanLengths[letterIndex(text[i])][letterIndex(text[i+1])]
	if length == 0 {
		return 0, 0
	}
	end = i + 4
	for range length - 4 {
		if b, size := separator(text, end); b == ' ' || b == '-' {
			end += size
		}
		if !isAlnum(at(text, end)) {
			return 0, 0
		}
		end++
	}
	followsHexGroup := at(text, i-1) == '-' && isHex(at(text, i-2))
	inUUID := at(text, i+8) == '-' || followsHexGroup
	if inUUID || isAlnum(at(text, end)) || mod97(mod97(0, text[i+4:end]), text[i:i+4]) != 1 {
		return 0, 0
	}
	return i, end
}

func letterIndex(letter byte) int { return int(letter|0x20) - 'a' }

// mod97 continues the checksum of ISO 7064, in which the letters count as 10 to 35.
func mod97(remainder int, text string) int {
	for _, b := range []byte(text) {
		if isDigit(b) {
			remainder = (remainder*10 + int(b-'0')) % 97
		} else if isLetter(b) {
			remainder = (remainder*100 + 10 + letterIndex(b)) % 97
		}
	}
	return remainder
}

var ssnLabels = strings.Fields("ssn ssns social itin")

// findSSN finds a US social security or taxpayer number at i. Without hyphens, it must follow a word such as "SSN".
func findSSN(text string, i int) (start, end int) {
	end = matchShape(text, i, "999-99-9999")
	if end == 0 || continuesLeft(text, i) {
		end = max(end, matchShape(text, i, "999 99 9999"), matchShape(text, i, "999999999"))
		if end == 0 || !isLabelled(text, i, 5, ssnLabels) {
			return 0, 0
		}
	}
	if text[i:i+3] == "000" || continuesRight(text, end) {
		return 0, 0
	}
	return i, end
}
