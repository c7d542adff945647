/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli_test

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"html"
	"maps"
	"math"
	"math/big"
	"math/rand/v2"
	"net/url"
	"strconv"
	"strings"
	"text/template"

	"google.golang.org/protobuf/encoding/protowire"
)

// This file makes random values, and finds them again. It uses no code of redaction or of the decoders.

const (
	decimalDigits = "0123456789"
	lowerLetters  = "abcdefghijklmnopqrstuvwxyz"
	alphanumerics = decimalDigits + lowerLetters + "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

	// textStart and textEnd surround the values in a text, and must stay.
	textStart, textEnd = "Please note", "and draft a polite email"
)

// plantedValue is a value that must not be stored.
type plantedValue struct {
	text, sample string
	// isNamed reports that a name shows where the value begins, so that it can be replaced even if it is cut short.
	isNamed bool
	// isAborted reports that the value is in a response that breaks off, perhaps within the value.
	isAborted bool
}

// planter fills the templates of one instance of a sample.
type planter struct {
	*rand.Rand
	instance int
	values   []plantedValue
	// known has the texts and values by their key, so that a later turn can repeat them.
	known map[string]string
}

func (p *planter) pick(choices ...string) string {
	return choices[p.IntN(len(choices))]
}

// fill replaces each # of a shape with a digit, each _ with a letter, and each * with either.
func (p *planter) fill(shape string) string {
	return strings.Map(func(r rune) rune {
		if class := map[rune]string{'#': decimalDigits, '_': lowerLetters, '*': alphanumerics}[r]; class != "" {
			return rune(class[p.IntN(len(class))])
		}
		return r
	}, shape)
}

func (p *planter) plant(text string, isNamed bool) string {
	p.values = append(p.values, plantedValue{text: text, isNamed: isNamed})
	return text
}

func inGroups(text, separator string) string {
	if len(text) <= 4 {
		return text
	}
	return text[:4] + separator + inGroups(text[4:], separator)
}

func (p *planter) card() string {
	number, sum := p.fill(p.pick("4##############", "51#############")), 0
	for i, digit := range number {
		weighted := int(digit-'0') * (2 - i%2)
		sum += weighted/10 + weighted%10
	}
	return inGroups(number+strconv.Itoa((10-sum%10)%10), p.pick("", " ", "-"))
}

func (p *planter) iban() string {
	account := p.fill(strings.Repeat("#", 18))
	number, _ := new(big.Int).SetString(account+"131400", 10) // This is DE00.
	return inGroups(fmt.Sprintf("DE%02d%s", 98-number.Mod(number, big.NewInt(97)).Int64(), account), p.pick("", " "))
}

// phrase returns a value of a random kind, with the label that it needs.
func (p *planter) phrase() string {
	found := func(shapes ...string) string { return p.encode(p.plant(p.fill(p.pick(shapes...)), false)) }
	switch p.IntN(10) {
	case 0:
		return found("______.____@_______.org", "___ü____#@_____-____.co.uk")
	case 1:
		return found("+49 30 ########", "+1 4##-5##-####", "(2##) 7##-####", "+447#########")
	case 2:
		return found(p.card())
	case 3:
		return found(p.iban())
	case 4:
		return found("1##-2#-3###", "5##-#1-###7")
	case 5:
		return found("13#.1##.1##.1##", "2a02:8###:a###:1###::7###")
	case 6:
		key := strings.Repeat("*", 36)
		return p.pick("", "Bearer ") + found("sk-"+key, "xoxb-"+key, "AIza"+key, "eyJ"+key+".eyJ"+key+"."+key)
	case 7:
		return "-----BEGIN PRIVATE KEY-----\n" + p.plant(p.fill(strings.Repeat("*", 64)), false) +
			"\n-----END PRIVATE KEY-----"
	case 8:
		return found("T-##########")
	default:
		return p.pick("passcode: ", "PIN=", "my Passcode:\n") + p.encode(p.plant(p.fill("**************"), true))
	}
}

// encode sometimes writes a value as a link or a web page has it.
func (p *planter) encode(value string) string {
	switch p.IntN(6) {
	case 0:
		return strings.ReplaceAll(url.QueryEscape(value), "+", "%20")
	case 1:
		return strings.NewReplacer("@", "&#64;", "ü", "&uuml;", "-", "&#x2d;", "1", "&#49;").Replace(value)
	}
	return value
}

var jsonEscapes = strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", `\n`)

// quote returns a JSON string in which random characters are escaped.
func (p *planter) quote(text string) string {
	var quoted strings.Builder
	isEscaping := p.IntN(4) == 0
	for _, r := range text {
		if isEscaping && p.IntN(5) == 0 {
			fmt.Fprintf(&quoted, `\u%04x`, r)
		} else {
			quoted.WriteString(jsonEscapes.Replace(string(r)))
		}
	}
	return `"` + quoted.String() + `"`
}

// cut splits a text into the pieces of a stream.
func (p *planter) cut(text string) (pieces []string) {
	for rest := []rune(text); len(rest) > 0; {
		size := min(len(rest), 1+p.IntN(24))
		pieces, rest = append(pieces, string(rest[:size])), rest[size:]
	}
	return pieces
}

// remembered returns a function that creates one text for each key.
func (p *planter) remembered(kind string, create func() string) func(key int) string {
	return func(key int) string {
		name := fmt.Sprint(kind, key)
		if p.known[name] == "" {
			p.known[name] = create()
		}
		return p.known[name]
	}
}

// functions returns what the templates of the samples can call.
func (p *planter) functions() template.FuncMap {
	newText := func() string {
		return fmt.Sprintf("%s %s, for case %d also %s, %s", textStart, p.phrase(), p.instance, p.phrase(), textEnd)
	}
	newWord := func() string { return p.plant(p.fill("_*************"), true) }
	newNumber := func() string { return p.plant(p.fill("7###########"), true) }
	text := p.remembered("text", newText)
	functions := template.FuncMap{
		"instance": func() int { return p.instance },
		"prose":    text,
		"text":     func(key int) string { return p.quote(text(key)) },
		"word":     p.remembered("word", newWord),
		"number":   p.remembered("number", newNumber),
		"object": p.remembered("object", func() string {
			return fmt.Sprintf(`{"city":"Bonn","passcode":%s,"card":{"pin":%s},"note":%s}`,
				p.quote(newWord()), newNumber(), p.quote(newText()))
		}),
		"quote":  p.quote,
		"cut":    p.cut,
		"base64": func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) },
	}
	maps.Copy(functions, binaryFunctions)
	return functions
}

var binaryFunctions = template.FuncMap{
	"field": func(number protowire.Number, parts ...string) string {
		return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), strings.Join(parts, "")))
	},
	"frame": func(parts ...string) string {
		message := strings.Join(parts, "")
		return string(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message)))) + message
	},
	"element": func(text string) string {
		return string(binary.LittleEndian.AppendUint32(nil, uint32(len(text)))) + text
	},
	"int64":  func(numbers ...string) string { return packNumbers("int64", numbers...) },
	"fp32":   func(numbers ...string) string { return packNumbers("fp32", numbers...) },
	"fp64":   func(numbers ...string) string { return packNumbers("fp64", numbers...) },
	"varint": func(numbers ...string) string { return packNumbers("varint", numbers...) },
}

// packNumbers returns the binary form of whole numbers. It skips other texts.
func packNumbers(encoding string, numbers ...string) string {
	var packed []byte
	for _, text := range numbers {
		switch number, err := strconv.ParseUint(text, 10, 64); {
		case err != nil:
		case encoding == "int64":
			packed = binary.LittleEndian.AppendUint64(packed, number)
		case encoding == "fp32":
			packed = binary.LittleEndian.AppendUint32(packed, math.Float32bits(float32(number)))
		case encoding == "fp64":
			packed = binary.LittleEndian.AppendUint64(packed, math.Float64bits(float64(number)))
		default:
			packed = binary.AppendUvarint(packed, number)
		}
	}
	return string(packed)
}

// needleKeyBytes is the length of the shortest form of a value: a number as a varint.
const needleKeyBytes = 6

// needle is a form or a part of a value.
type needle struct {
	text    string
	value   plantedValue
	isWhole bool
}

// needles finds values, and has them by their first bytes.
type needles map[string][]needle

func newNeedles(values []plantedValue) needles {
	// A shorter part could be in a timestamp or a hash by chance.
	const minPartBytes = 9

	n := needles{}
	for _, value := range values {
		add := func(isWhole bool, texts ...string) {
			for _, text := range texts {
				if len(text) >= needleKeyBytes {
					n[text[:needleKeyBytes]] = append(n[text[:needleKeyBytes]], needle{text, value, isWhole})
				}
			}
		}
		text := value.text
		half := max(len(text)/2, minPartBytes)
		add(true, text, packNumbers("int64", text), packNumbers("fp64", text), packNumbers("varint", text))
		add(false, text[:half], text[len(text)-half:], strings.NewReplacer(" ", "", "-", "").Replace(text))
	}
	return n
}

// search returns the values of which a part can be read from some data, and whether that is the whole value.
func (n needles) search(data ...string) map[plantedValue]bool {
	found, searched := map[plantedValue]bool{}, map[string]bool{}
	for len(data) > 0 {
		text := data[0]
		if data = data[1:]; len(text) < needleKeyBytes || searched[text] {
			continue
		}
		searched[text] = true
		for i := range len(text) - needleKeyBytes + 1 {
			for _, candidate := range n[text[i:i+needleKeyBytes]] {
				if strings.HasPrefix(text[i:], candidate.text) {
					found[candidate.value] = found[candidate.value] || candidate.isWhole
				}
			}
		}
		data = append(data, readings(text)...)
	}
	return found
}

// readings returns what a text says after one step of decoding, or of joining the pieces of a stream.
func readings(text string) []string {
	texts := []string{html.UnescapeString(text)}
	if decoded, err := url.PathUnescape(text); err == nil {
		texts = append(texts, decoded)
	}
	if decoded, err := url.QueryUnescape(text); err == nil {
		texts = append(texts, decoded)
	}
	if decoded, err := base64.StdEncoding.DecodeString(text); err == nil {
		texts = append(texts, string(decoded))
	}

	joined := map[any]string{}
	if strings.HasPrefix(text, "\x00") {
		for rest := text; len(rest) > 5; {
			end := min(len(rest), 5+int(binary.BigEndian.Uint32([]byte(rest[1:5]))))
			joinProtobuf([]byte(rest[5:end]), "", joined)
			rest = rest[end:]
		}
	}
	for line := range strings.Lines(text) {
		line = strings.TrimRight(strings.TrimPrefix(line, "data: "), "\r\n")
		if !strings.HasPrefix(line, "{") && !strings.HasPrefix(line, "[") {
			joined["plain"] += line
			continue
		}
		// The quote ends a string that is cut off. The token before a value is its key.
		decoder := json.NewDecoder(strings.NewReader(line + `"`))
		var previous any
		for token, err := decoder.Token(); err == nil; token, err = decoder.Token() {
			if piece, isString := token.(string); isString {
				texts = append(texts, piece)
				joined[previous] += piece
			}
			previous = token
		}
	}
	for _, whole := range joined {
		texts = append(texts, whole)
	}
	return texts
}

// joinProtobuf appends each field of a message to those with the same path, without the length of a raw element.
func joinProtobuf(message []byte, path string, joined map[any]string) {
	for len(message) > 0 {
		number, wireType, tagBytes := protowire.ConsumeTag(message)
		if wireType != protowire.BytesType {
			return
		}
		value, valueBytes := protowire.ConsumeBytes(message[tagBytes:])
		if valueBytes < 0 {
			return
		}
		inner := fmt.Sprint(path, "/", number)
		joinProtobuf(value, inner, joined)
		if len(value) >= 4 && int(binary.LittleEndian.Uint32(value)) == len(value)-4 {
			value = value[4:]
		}
		joined[inner] += string(value)
		message = message[tagBytes+valueBytes:]
	}
}
