/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

func mustPhrase(t testing.TB, text string) phrase {
	t.Helper()
	p, err := newPhrase(text, false)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPhrase(t *testing.T) {
	tests := []struct {
		name, phrase, text string
		want               bool
	}{
		{"part of a word", "voice", "an invoice", true},
		{"absent", "invoices", "an invoice", false},
		{"empty text", "a", "", false},
		{"case", "InVoIcE", "iNvOiCe", true},
		{"Cyrillic", "привет", "ПРИВЕТ", true},
		{"final sigma", "ΟΔΟΣ", "οδος", true},
		{"Greek capitals have no accents", "Οδυσσέας ΑΝΝΑ", "ΟΔΥΣΣΕΑΣ Άννα", true},
		{"typographic apostrophe", "O'Brien d’Arc", `O\u2019Brien d'Arc`, true},
		{"apostrophe first", "'t Hart", "’t Hart", true},
		{"Turkish", "ışık İpek", "IŞIK ipek", true},
		{"Kelvin sign", "kelvin ok", "\u212Aelvin o\u212A", true},
		{"sharp s in the phrase", "Groß", "GROSS", true},
		{"sharp s in the text", "GROSS Straße", "Groß STRAẞE", true},
		{"escaped sharp s", "ssa", `\u00dfa`, true},
		{"sharp s is not one s", "Grosmann", "Großmann", false},
		{"ligature", "Griffin", "Gri\ufb03n", true},
		{"ligature at state 64", strings.Repeat("a", 62) + "ffi", strings.Repeat("a", 62) + "\ufb03", true},
		{"Chinese", "北京", "在北京市", true},
		{"composed phrase", "Gr\u00e4fin", "Gra\u0308fin", true},
		{"decomposed phrase", "Gra\u0308fin", "Gr\u00e4fin", true},
		{"phrase in neither form", "\u00e4a\u0308", "\u00e4a\u0308", true},
		{"an accent matters", "Rene", "Ren\u00e9", false},
		{"punctuation in a word matters", "a.go", "a_go", false},
		{"overlapping attempt", "aab", "aaab", true},

		{"line break", "erika mustermann", "Erika\r\nMustermann", true},
		{"Markdown", "erika  mustermann", "**Erika** _Mustermann_", true},
		{"no gap", "erika mustermann", "ErikaMustermann", false},
		{"word in between", "erika mustermann", "Erika B Mustermann", false},
		{"escaped letter in between", "erika mustermann", `Erika \u00e4 Mustermann`, false},
		{"wrong order", "erika mustermann", "Mustermann Erika", false},
		{"longest gap", "a b", "a" + strings.Repeat("-", 15) + "b", true},
		{"gap too long", "a b", "a" + strings.Repeat("-", 16) + "b", false},
		{"deep indentation", "{ return", `{\n` + strings.Repeat(`\t `, 100) + "return", true},
		{"word that fits into a gap", "a + b", "a +" + strings.Repeat("+", 12) + "--------b", true},
		{"longer number", "order 57", "Order 1057", false},
		{"number in between", "order shipped", "Order 1057 shipped", false},
		{"escaped digit in between", "order 57", `Order \u003157`, false},
		{"number after punctuation", "order 57", `Order\u0020#57`, true},
		{"only white space", "\t", `a\tb`, true},

		{"escaped quote", `say "hi"`, `"say \"hi\""`, true},
		{"escaped backslash", `C:\new`, `"C:\\new"`, true},
		{"backslash outside JSON", `C:\new`, `C:\new`, true},
		{"escaped slash", "/etc/hosts", `"\/etc\/hosts"`, true},
		{"escaped line break", "dear erika", `"Dear\nErika"`, true},
		{"escaped HTML", "<b>", `"\u003cb\u003E"`, true},
		{"escaped ASCII letters", "erika", `"\u0045ri\u006Ba"`, true},
		{"escape in the phrase", `Z\u00fcrich`, `"Z\u00fcrich"`, true},
		{"surrogate pair", "😀!", `"\ud83d\uDE00!"`, true},
		{"other surrogate pair", "😀", `"\ud83d\ude01"`, false},
		{"half of a pair", "\uFFFDa", `"\ud83d\u0061"`, true},
		{"truncated escape", "aü", `a\u00f`, false},
		{"tool arguments", `Zürich "HB" 😀`, `"{\"to\":\"Z\\u00fcrich\\n\\\"HB\\\" \\ud83d\\ude00\"}"`, true},
		{"escape of an escape", "ü", `\u005cu0\u0030fc`, true},

		{"binary", "erika", "\x00\xff\xc3Erika\x80", true},
		{"invalid byte", "a\xff", "a\xff", true},
		{"other invalid byte", "a\xff", "a\xfe", false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if got := mustPhrase(t, test.phrase).occursIn(test.text); got != test.want {
				t.Errorf("%q in %q: got %t", test.phrase, test.text, got)
			}
		})
	}
}

// With a backtracking search, each of these takes 10^9 steps or far more.
func TestPhraseThatAlmostOccursEverywhere(t *testing.T) {
	for _, test := range []struct{ unit, textUnit string }{{"a", "a"}, {"1 ", "1 "}, {`\`, `\\`}} {
		prefix := strings.Repeat(test.unit, maxPhraseLength/len(test.unit)-1)
		p := mustPhrase(t, prefix+"b")
		text := strings.Repeat(test.textUnit, 20_000)
		if p.occursIn(text) || !p.occursIn(text+"b") {
			t.Errorf("wrong result for repeats of %q", test.unit)
		}
	}
}

// escapeRandomly returns one of the legal ways to write a text inside a JSON string.
func escapeRandomly(random *rand.Rand, text string) string {
	share := []float64{0, 0.1, 0.5, 1}[random.IntN(4)]
	var escaped strings.Builder
	for _, r := range text {
		mustEscape := r < ' ' || r == '"' || r == '\\'
		switch short := strings.IndexRune("\"\\/\b\f\n\r\t", r); {
		case !mustEscape && random.Float64() >= share:
			escaped.WriteRune(r)
		case short >= 0 && random.IntN(3) > 0:
			escaped.WriteString(`\` + `"\/bfnrt`[short:short+1])
		default:
			for _, code := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&escaped, []string{`\u%04x`, `\u%04X`}[random.IntN(2)], code)
			}
		}
	}
	return escaped.String()
}

var jsonChar = regexp.MustCompile(
	`^(?:\\u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}|\\u[[:xdigit:]]{4}|\\["\\/bfnrt])`)

type charReading struct {
	char rune
	next int
}

// unescapeFirst returns the first character of a JSON string's content, and its length.
func unescapeFirst(text string) (reading charReading, isValid bool) {
	if !strings.HasPrefix(text, `\`) {
		r, size := utf8.DecodeRuneInString(text)
		return charReading{r, size}, size > 0
	}
	escape := jsonChar.FindString(text)
	var decoded string
	if escape == "" || json.Unmarshal([]byte(`"`+escape+`"`), &decoded) != nil {
		return charReading{}, false
	}
	return charReading{[]rune(decoded)[0], len(escape)}, true
}

// naiveReadings returns the characters that valid UTF-8 can stand for at a position.
func naiveReadings(text string, position int) []charReading {
	r, size := utf8.DecodeRuneInString(text[position:])
	readings := []charReading{{r, position + size}}

	var once string
	ends := make(map[int]int)
	for next := position; r == '\\' && len(once) < 12; {
		reading, isValid := unescapeFirst(text[next:])
		if !isValid {
			break
		}
		once += string(reading.char)
		next += reading.next
		ends[len(once)] = next
		if len(ends) == 1 {
			readings = append(readings, charReading{reading.char, next})
		}
	}
	if reading, isValid := unescapeFirst(once); isValid {
		readings = append(readings, charReading{reading.char, ends[reading.next]})
	}
	return readings
}

// naiveFold returns the characters that a letter stands for.
func naiveFold(r rune) []rune {
	if r == 'İ' || r < utf8.RuneSelf {
		return []rune{r}
	}
	return []rune(cases.Fold().String(string(r)))
}

// naiveOccurs is the definition of a match, as a depth-first search.
func naiveOccurs(wanted, text string) bool {
	readings := make(map[int][]charReading)
	for position := range text {
		readings[position] = naiveReadings(text, position)
	}
	isSame := func(a, b rune) bool {
		areTurkish := strings.ContainsRune("iIİı", a) && strings.ContainsRune("iIİı", b)
		return areTurkish || strings.EqualFold(string(a), string(b))
	}

	for _, form := range slices.Compact([]string{norm.NFC.String(wanted), wanted, norm.NFD.String(wanted)}) {
		var chars []rune
		for _, r := range strings.Join(strings.Fields(form), " ") {
			chars = append(chars, naiveFold(r)...)
		}
		isVisited := make(map[[3]int]bool)
		var matches func(position, index, gapLength int) bool
		matches = func(position, index, gapLength int) bool {
			if index == len(chars) {
				return true
			}
			if isVisited[[3]int{position, index, gapLength}] {
				return false
			}
			isVisited[[3]int{position, index, gapLength}] = true
			if gapLength > 0 && matches(position, index+1, 0) {
				return true
			}
			return slices.ContainsFunc(readings[position], func(r charReading) bool {
				switch {
				case chars[index] != ' ':
					folded := naiveFold(r.char)
					end := min(index+len(folded), len(chars))
					return slices.EqualFunc(folded, chars[index:end], isSame) && matches(r.next, end, 0)
				case gapLength > 0 && unicode.IsSpace(r.char):
					return matches(r.next, index, gapLength)
				default:
					isSeparator := !unicode.IsLetter(r.char) && !unicode.IsDigit(r.char)
					return isSeparator && gapLength < 15 && matches(r.next, index, gapLength+1)
				}
			})
		}
		for position := range text {
			if matches(position, 0, 0) {
				return true
			}
		}
	}
	return false
}

// checkPhrase compares the search with the naive one, and checks that no escaping hides a phrase.
func checkPhrase(t *testing.T, random *rand.Rand, wanted, text string) (isFound bool) {
	t.Helper()
	p := mustPhrase(t, wanted)
	for depth := range maxEscapeDepth + 1 {
		if depth > 0 {
			text = escapeRandomly(random, text)
		}
		got := p.occursIn(text)
		if want := naiveOccurs(wanted, text); got != want {
			t.Fatalf("%q in %q: got %t", wanted, text, got)
		}
		if isFound && !got {
			t.Fatalf("%q is not found in %q, which was escaped %d times", wanted, text, depth)
		}
		// Escapes that are in the text already would be too deep afterwards.
		if depth == 0 {
			isFound = got && (!strings.Contains(text, `\`) || strings.Contains(text, wanted))
		}
	}
	return isFound
}

// randomRounds returns how many random inputs a test tries. These tests have one goroutine, so a tenth of the inputs is
// enough for the race detector, which runs with -short.
func randomRounds(all int) int {
	if testing.Short() {
		return all / 10
	}
	return all
}

func TestPhraseAgreesWithNaiveSearch(t *testing.T) {
	alphabet := []rune("aAbnuUkK\u212AsſßẞfﬁᾳiİпПвᲀ北😀𐐀𐐨äÄ\u0308\uFFFD05c-\"/\\\\\b\n    ")
	random := rand.New(rand.NewPCG(1, 2))
	randomText := func(maxLength int) []rune {
		chars := make([]rune, random.IntN(maxLength+1))
		for i := range chars {
			chars[i] = alphabet[random.IntN(len(alphabet))]
		}
		return chars
	}

	rounds := randomRounds(1500)
	found := 0
	for range rounds {
		wanted := randomText([]int{3, 8, 30}[random.IntN(3)])
		if strings.TrimSpace(string(wanted)) == "" {
			continue
		}
		text := randomText(4)
		for _, r := range wanted {
			switch random.IntN(20) {
			case 0:
				text = append(text, randomText(2)...)
			case 4, 5:
				text = append(text, naiveFold(r)...)
			case 1, 2, 3:
				text = append(text, unicode.SimpleFold(r))
			default:
				text = append(text, r)
			}
			if r == ' ' && random.IntN(3) == 0 {
				text = append(text, []rune(strings.Repeat("-", random.IntN(17)))...)
			}
		}
		if checkPhrase(t, random, string(wanted), string(text)+string(randomText(2))) {
			found++
		}
	}
	if found < rounds/4 || found > 3*rounds/4 {
		t.Errorf("%d of %d phrases occur, so the test is one-sided", found, rounds)
	}
}

func FuzzPhrase(f *testing.F) {
	f.Add("erika mustermann", "Dear **Erika**\nMustermann", uint64(1))
	f.Add(`Zürich "😀"`, `Z\u00fcrich \\\"\\ud83d\\ude00\\\"`, uint64(2))
	f.Fuzz(func(t *testing.T, wanted, text string, seed uint64) {
		if wanted == "" || len(wanted) > 100 || len(text) > 200 {
			t.Skip()
		}
		if strings.TrimSpace(wanted) == "" || !utf8.ValidString(wanted) || !utf8.ValidString(text) {
			// The naive search does not cover these, but they must not panic.
			mustPhrase(t, wanted).occursIn(text)
			return
		}
		checkPhrase(t, rand.New(rand.NewPCG(seed, 0)), wanted, text)
	})
}

func BenchmarkPhrase(b *testing.B) {
	code := `func (f *file) read(p []byte) error {\n\tif len(p) \u003c 1 {\n\t\treturn errors.New(\"the file is empty\")\n`
	for _, wanted := range []string{"file_3_150.go", "the state", "привет"} {
		b.Run(wanted, func(b *testing.B) {
			p, text := mustPhrase(b, wanted), strings.Repeat(code, 10_000)
			b.SetBytes(int64(len(text)))
			for b.Loop() {
				p.occursIn(text)
			}
		})
	}
}

func TestLatin1AfterAFalseByteOrderMark(t *testing.T) {
	terms, err := Parse("", "Bäumler")
	if err != nil || !terms[0].NewScanner()("\uFEFFname\nB\xe4umler\n") {
		t.Errorf("the name was not found: %v", err)
	}
}
