/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redact_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/unicode"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/valuetree"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

// formats is a corpus of bodies with the fields "who", whose value is %s, and "age".
var formats = []struct {
	name, contentType, template string
	kind                        bodyparse.Kind
	hasRows                     bool
}{
	{"JSON", "application/json", `{"instances":[{"who":"%s","age":41}]}`, bodyparse.JSON, true},
	{"JSON as CSV", "text/csv", `{"instances":[{"who":"%s","age":41}]}`, bodyparse.JSON, true},
	{"JSON from curl", "application/x-www-form-urlencoded", `{"who":"%s","age":41}`, bodyparse.JSON, true},
	{"commas", "text/csv", "who,age\n%s,41\n", bodyparse.CSV, true},
	{"semicolons", "text/csv", "who;age\r\n\"%s\";41\r\n", bodyparse.CSV, true},
	{"tabs", "Text/CSV", "who\tage\n%s\t41", bodyparse.CSV, true},
	{"decimal commas", "text/csv", "who;age\n%s;41,5\n", bodyparse.CSV, true},
	{"events", "text/event-stream", "data: {\"who\":\"%s\",\"age\":41}\n\n", bodyparse.Events, false},
	{"events as JSON", "application/json", "id: 1\ndata: {\"who\":\"%s\",\"age\":41}\n\n", bodyparse.Events, false},
	{"form", "application/x-www-form-urlencoded", "who=%s&age=41", bodyparse.URLEncoded, false},
	{"text", "text/plain", "-- age 41\r\nwho: %s\n", bodyparse.Text, false},
}

// charsets pairs each charset with a word that it can spell.
var charsets = []struct {
	label, word string
	encoding    encoding.Encoding
}{
	{"", "Bäumler", unicode.UTF8},
	{"iso-8859-1", "Bäumler", unicode.UTF8},
	{"iso-8859-1", "Bäumler", charmap.ISO8859_1},
	{"iso-8859-2", "Łukasz", charmap.ISO8859_2},
	{"koi8-r", "Петров", charmap.KOI8R},
	{"Shift_JIS", "山田表", japanese.ShiftJIS},
	{"ISO-2022-JP", "山田表", japanese.ISO2022JP},
	{"utf-16be", "Bäumler", unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)},
	{"", "山田表", unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)},
}

func encode(t *testing.T, to encoding.Encoding, text string) string {
	t.Helper()
	encoded, err := to.NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

func withCharset(contentType, label string) string {
	if label == "" {
		return contentType
	}
	return contentType + "; charset=" + label
}

func isFound(t *testing.T, x *table.Exchange, word string) bool {
	t.Helper()
	matcher, err := rowfilter.Compile(table.Filter{Text: word})
	if err != nil {
		t.Fatal(err)
	}
	decode.Bodies(x)
	return matcher.Matches(x)
}

func TestReadersAgree(t *testing.T) {
	for _, format := range formats {
		for i, charset := range charsets {
			t.Run(fmt.Sprint(format.name, "/", i, charset.label), func(t *testing.T) {
				body := encode(t, charset.encoding, fmt.Sprintf(format.template, charset.word))
				s := setup{path: "/predict", contentType: withCharset(format.contentType, charset.label)}
				if kind, _ := bodyparse.Classify(s.contentType, []byte(body)); kind != format.kind {
					t.Errorf("got kind %d, want %d", kind, format.kind)
				}

				s.options.Names = []string{"password"}
				x := s.redact(t, body, body)
				if string(x.RequestBody().Data) != body || x.RequestRedacted {
					t.Errorf("redaction of another name left %q", x.RequestBody().Data)
				}
				if !isFound(t, x, charset.word) {
					t.Error("a search does not find the word")
				}
				compared := fmt.Sprint(valuetree.ResponseValue(x.Decoder(), x.ResponseBody()))
				for reader, text := range map[string]string{"input": x.Input, "output": x.Output, "replay": compared} {
					if !strings.Contains(text, charset.word) {
						t.Errorf("%s lacks the word: %q", reader, text)
					}
				}
				cells := x.Rows(new(rows.Reader)).Features.Cells
				hasWord := slices.ContainsFunc(cells, func(cell rows.Cell) bool { return cell.Category == charset.word })
				if hasRow := hasWord && len(cells) == 2; hasRow != format.hasRows {
					t.Errorf("got the cells %v", cells)
				}

				s.options.Names = []string{"who"}
				want := encode(t, charset.encoding, strings.Replace(format.template, "%s", "***", 1))
				if format.kind == bodyparse.CSV {
					want = encode(t, charset.encoding, strings.NewReplacer(`"%s"`, "***", "%s", "***").Replace(format.template))
				}
				if got := s.redact(t, body, "").RequestBody().Data; !bytes.Equal(got, []byte(want)) {
					t.Errorf("redaction left %q, want %q", got, want)
				}
			})
		}
	}
}

// The bodies combine formats, spellings, charsets and false declarations, and some are truncated or sent as a file.
func TestRedactionRemovesWhatASearchFinds(t *testing.T) {
	spellings := []func(string) string{
		func(word string) string { return word },
		url.QueryEscape,
		func(word string) string { return strings.Trim(fmt.Sprintf("%+q", word), `"`) },
		func(word string) string { return fmt.Sprintf("&#%d;%s", []rune(word)[0], string([]rune(word)[1:])) },
		func(word string) string {
			return "data:text/plain;base64," + base64.StdEncoding.EncodeToString([]byte("Dear "+word))
		},
	}
	random := rand.New(rand.NewPCG(1, 2))
	found := 0
	const runs = 1500
	for range runs {
		format, charset := formats[random.IntN(len(formats))], charsets[random.IntN(len(charsets))]
		word := []string{charset.word, "Marisol"}[random.IntN(2)]
		value := spellings[random.IntN(len(spellings))](word)
		body := encode(t, charset.encoding, fmt.Sprintf(format.template, value)+[]string{"", charset.word}[random.IntN(2)])
		if random.IntN(4) == 0 {
			charset.label = charsets[random.IntN(len(charsets))].label
		}
		contentType := withCharset(format.contentType, charset.label)
		switch random.IntN(4) {
		case 0:
			body = body[:len(body)-random.IntN(8)]
		case 1:
			body = "--b\r\nContent-Disposition: form-data; name=f; filename=f\r\nContent-Type: " + contentType +
				"\r\n\r\n" + body + "\r\n--b--\r\n"
			contentType = "multipart/form-data; boundary=b"
		}

		s := setup{path: "/predict", contentType: contentType}
		if !isFound(t, s.redact(t, body, body), word) {
			continue
		}
		found++
		s.options = redact.Options{Patterns: []string{"WORD=" + word}}
		if x := s.redact(t, body, body); isFound(t, x, word) {
			t.Errorf("%s is still found in %s: %q", word, contentType, x.RequestBody().Data)
		}
	}
	if found < runs/2 {
		t.Errorf("a search found the word in only %d of %d bodies", found, runs)
	}
}
