/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package unescape_test

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload/unescape"
)

func TestDecode(t *testing.T) {
	// part is in the decoded text, and came from origin.
	tests := []struct{ source, want, part, origin string }{
		{"to=erika%40mail.test&a=b+c", "to=erika@mail.test&a=b+c", "erika@mail.test", "erika%40mail.test"},
		{"J%C3%bcrgen", "Jürgen", "ü", "%C3%bc"},
		{"J%FCrgen %C3%28", "Jürgen Ã(", "rgen", "rgen"},
		{"%F0%9F%98%80!", "😀!", "\x9f", "%F0%9F%98%80"},
		{"J&#252;rgen J&#xFC;rgen J&uuml;rgen J&#252rgen", "Jürgen Jürgen Jürgen Jürgen", "Jü", "J&#252;"},
		{"a&semi;&#9b", "a;\tb", ";", "&semi;"},
		{"<J&amp;uuml;rgen%2540x>", "<Jürgen@x>", "ürgen@", "&amp;uuml;rgen%2540"},
		{"J%26%23252%3Brgen", "Jürgen", "Jürgen", "J%26%23252%3Brgen"},
		{`\u662f4111 J\\u00FCrgen`, "是4111 Jürgen", "4111", "4111"},
		{`\ud842\udfb7 \U00020bb7 \ud842x \Uffffffff`, "𠮷 𠮷 \ufffdx \ufffd", "𠮷", `\ud842\udfb7`},
		{`O\'Hara\xa0J\\xc3\\xbcrgen 030\/12`, "O'Hara\u00a0Jürgen 030/12", "Jü", `J\\xc3\\xbc`},
		{`C:\users\xavier\Users \n \" \u00e \\`, `C:\users\xavier\Users \n \" \u00e \\`, "xavier", "xavier"},
		{"%25252540", "%40", "%", "%252525"},
		{"100% %zz %4 a&copy=2 &notit; &#; &; &", "100% %zz %4 a&copy=2 &notit; &#; &; &", "copy", "copy"},
	}
	for _, test := range tests {
		// The prefixes move the text across the places from which offsets are mapped.
		for length := range 100 {
			source := strings.Repeat("%7E.", length) + test.source
			text := unescape.Decode(source)
			if want := strings.Repeat("~.", length) + test.want; text.String() != want {
				t.Fatalf("Decode(%q) = %q, want %q", source, text, want)
			}
			offset := strings.Index(text.String(), test.part)
			if start, end := text.Source(offset, offset+len(test.part)); source[start:end] != test.origin {
				t.Fatalf("in %q, the source of %q is %q, want %q", source, test.part, source[start:end], test.origin)
			}
		}
	}
}

func TestDecodeAllocatesNothingWithoutEscapes(t *testing.T) {
	if count := testing.AllocsPerRun(10, func() { unescape.Decode("100% of R&D, a=1&b=2 && %s") }); count > 0 {
		t.Errorf("got %v allocations, want none", count)
	}
}

func TestBlobs(t *testing.T) {
	encode := func(data string) string { return base64.StdEncoding.EncodeToString([]byte(data)) }
	image := encode("\x89PNG\r\n\x1a\n" + strings.Repeat("\x00\xfe\x17", 30))
	letter := strings.Repeat("Dear Jürgen, ", 9)
	const binary = "(binary)"

	tests := []struct {
		name, key, value string
		want             []string
	}{
		{"KServe", "b64", encode("Li"), []string{"Li"}},
		{"short and binary", "b64", "AAAA", []string{binary}},
		{"any field", "note", encode("Erika Beispiel"), []string{"Erika Beispiel"}},
		{"URL alphabet", "raw", base64.RawURLEncoding.EncodeToString([]byte("Erika???>>>!")), []string{"Erika???>>>!"}},
		{"wrapped", "", encode(letter)[:76] + "\r\n" + encode(letter)[76:] + "\r\n", []string{letter}},
		{"data URL", "url", "data:text/plain;charset=utf-8;base64," + encode("Li"), []string{"Li"}},
		{"data URLs in prose", "", "![](data:image/png;base64,AAAA) data:;base64,RXJp\nBye", []string{binary, "Eri"}},
		{"image", "", image, []string{binary}},
		{"wrapped image", "", image[:76] + "\n" + image[76:], []string{binary}},
		{"short file", "data", encode("\x89PNG\r\n\x1a\n"), []string{binary}},
		{"PDF in ASCII", "file_data", encode("%PDF-1.4\n1 0 obj"), []string{binary}},
		{"Latin-1", "bytes", encode("J\xfcrgen Gro\xdf"), []string{binary}},
		{"short file in an array", "", encode("\x1f\x8b\x08\x00\x00Erika"), []string{binary}},
		{"directory", "cwd", strings.Repeat("/my-Project2", 9), nil},
		{"lock file", "integrity", "sha512-" + strings.Repeat("Ab3d", 22), nil},
		{"word", "data", "Customer", nil},
		{"ID", "call", "call_Ab3dEf6hIj9kLm2nOp5qRs8", nil},
		{"hexadecimal", "data", strings.Repeat("0a1b", 40), nil},
		{"protein", "data", strings.Repeat("MKTAYIAK", 20), nil},
		{"list of words", "content", strings.Repeat("Item1\n", 20), nil},
		{"signature", "thoughtSignature", image, nil},
		{"embedding", "embedding", image, nil},
		{"omitted media", "b64", "[bytes omitted by Sidenote: 6000]", nil},
		{"empty", "b64", "", nil},
	}
	for _, test := range tests {
		var got []string
		for blob := range unescape.Blobs(test.key, test.value) {
			inRange := slices.Collect(unescape.Blobs("b64", test.value[blob.Start:blob.End]))
			if len(inRange) != 1 || inRange[0].Text != blob.Text {
				t.Errorf("%s: the range has %+v, want %q", test.name, inRange, blob.Text)
			}
			if !blob.IsText {
				blob.Text = binary
			}
			got = append(got, blob.Text)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}
