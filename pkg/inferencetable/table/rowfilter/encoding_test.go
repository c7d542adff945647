/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter

import (
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func TestSearchInOtherEncodings(t *testing.T) {
	encode := func(to encoding.Encoding, text string) string {
		encoded, err := to.NewEncoder().String(text)
		if err != nil {
			t.Fatal(err)
		}
		return encoded
	}
	const letter = "Dear Erika M\u00dcLLER,\r\nwelcome"
	var (
		latin1    = encode(charmap.ISO8859_1, letter)
		little    = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
		big       = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
		littleBOM = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
		bigBOM    = unicode.UTF16(unicode.BigEndian, unicode.UseBOM)
		wide      = utf32.UTF32(utf32.LittleEndian, utf32.UseBOM)
	)

	tests := []struct {
		name, body, text      string
		wantMatch, wantOpaque bool
	}{
		{name: "UTF-8", body: letter, text: "Max"},
		{name: "Latin-1, ASCII name", body: latin1, text: "erika", wantMatch: true},
		{name: "Latin-1", body: latin1, text: "Erika Müller", wantMatch: true, wantOpaque: true},
		{name: "Latin-1, decomposed name", body: latin1, text: "Mu\u0308ller", wantMatch: true, wantOpaque: true},
		{name: "Latin-1, other name", body: latin1, text: "Möller", wantOpaque: true},
		{name: "Latin-1, capitals", body: "Herr Gro\xdf", text: "GROSS", wantMatch: true},
		{name: "Windows-1252", body: encode(charmap.Windows1252, "to Šimon"), text: "šimon", wantMatch: true, wantOpaque: true},
		{name: "UTF-16LE", body: encode(little, letter), text: "Erika Müller", wantMatch: true},
		{name: "UTF-16BE", body: encode(big, letter), text: "Erika Müller", wantMatch: true},
		{name: "UTF-16 that is valid UTF-8", body: encode(little, "to Erika"), text: "Erika", wantMatch: true},
		{name: "UTF-16LE with a mark", body: encode(littleBOM, "山田太郎様"), text: "山田太郎", wantMatch: true},
		{name: "UTF-16BE with a mark", body: encode(bigBOM, "Иван Петров"), text: "петров", wantMatch: true},
		{name: "UTF-16, other name", body: encode(littleBOM, letter), text: "Möller"},
		{name: "binary", body: "\x00\x01\xffErika\x02", text: "Erika", wantMatch: true, wantOpaque: true},
		{name: "Latin-1 in binary", body: "\x00\x01" + latin1, text: "Müller", wantMatch: true, wantOpaque: true},
		{name: "gzip", body: "\x1f\x8b\x08\x00\x00\x00", text: "Erika", wantOpaque: true},
		{name: "KOI8-R", body: encode(charmap.KOI8R, "Иван Петров"), text: "Петров", wantOpaque: true},
		{name: "UTF-32", body: encode(wide, letter), text: "Erika", wantOpaque: true},
		{name: "UTF-16 in a form", body: "--part\r\n" + encode(little, "Erika"), text: "Erika", wantOpaque: true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			matcher, err := Compile(table.Filter{Text: test.text, Where: map[string][]string{"service": {"fraud"}}})
			if err != nil {
				t.Fatal(err)
			}
			rows := rowset.Rows{{Service: "fraud"}, {Service: "fraud"}, {Service: "other"}}
			rows[0].SetRequestBody([]byte(test.body))
			rows[1].SetResponseBody([]byte(test.body))
			rows[2].SetRequestBody([]byte(test.body))

			for i, x := range rows[:2] {
				if got := matcher.Matches(x); got != test.wantMatch {
					t.Errorf("row %d: got match = %t, want %t", i, got, test.wantMatch)
				}
			}
			want := 0
			if test.wantOpaque {
				want = 2
			}
			if got, err := matcher.CountOpaqueBodies(t.Context(), rows, rowset.AllRows(rows)); got != want || err != nil {
				t.Errorf("got %d opaque bodies and error %v, want %d", got, err, want)
			}
		})
	}
}

// The row has no search_text, which would hold the decoded part.
func TestPartWithTheNameInItsCharsetIsOpaque(t *testing.T) {
	rows := rowset.Rows{{RequestType: "multipart/form-data; boundary=b"}}
	rows[0].SetRequestBody([]byte("--b\r\nContent-Type: text/plain; charset=iso-8859-2\r\n\r\nI am Milo\xb9\r\n--b--\r\n"))
	for name, want := range map[string]int{"Miloš": 1, "Aleš": 0} {
		matcher, err := Compile(table.Filter{Text: name})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := matcher.CountOpaqueBodies(t.Context(), rows, rowset.AllRows(rows)); got != want || err != nil {
			t.Errorf("%s: got %d opaque bodies and error %v, want %d", name, got, err, want)
		}
	}
}
