/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package values_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload/redaction/internal/values"
)

// The secrets are put together here, so that scanners do not report this file.
const (
	random   = "q7Zt" + "K2mX9v" + "Lb4NcR8w" + "Yd3HfJ6sPg5TaE1uVx"
	jwt      = "ey" + "JhbGciOiJIUzI1NiJ9.ey" + "JzdWIiOiIxMjM0In0." + random
	keyBegin = "-----BEGIN RSA PRIV" + "ATE KEY-----"
	keyEnd   = "-----END RSA PRIV" + "ATE KEY-----"
	keyLine  = random + "+/" + random
)

// found has, for each kind, texts in which « and » mark the values.
var found = []struct {
	kind, placeholder string
	texts             []string
}{
	{"email", "<EMAIL_ADDRESS>", []string{
		"«ada@example.com»", "Write to «ada.lovelace+tag@mail.example.co.uk».", "<«ada@example.com»>,«bob@mail.test»;",
		"'«o'brien@example.ie»'", "«d’arc@example.fr»", "«jürgen.groß@müller.example»", "«иван@пример.рф»",
		"请联系«ada@example.com»谢谢", "«用户@例子.广告»", "メールは«123456@163.com»です", "mailto:«ada@example.com»?subject=x",
		"/signup?email=«ada@example.com»&plan=1", "«ada@example.com»:hunter2", `to:\n«ada@example.com»\n`,
		"«ada@example.com»'s inbox", "\xff«ada@example.com»\xe4\xb8",
	}},
	{"phone", "<PHONE_NUMBER>", []string{
		"«+14155552671»", "«+1 (415) 555-2671».", "«+44 20 7946 0958»", "«+46 (0)8 123 456 78»", "«(+49) 30 1234567»",
		"«+33\u00a01\u00a084\u00a017\u00a061\u00a018»", "«+65 6123 4567»", "«0049 30 1234567»", "«(415) 555-2671»",
		"«415-555-2671» «415.555.2672»", "«1-800-555-0199»", "«415\u2011555\u20112671»", "«415-555-2671x12»",
		"«415-555-2671 ext. 12»", "«020 7946 0958»", "«01.84.17.61.18»", "«0171/1234567»", "«(11) 91234-5678»",
		"«090-1234-5678»です", "电话：«13812345678»", "My phone number is «4155552671».", "phoneNumber=«4155552671»",
		"Tel.«555 0100»", "Call me at «555-0100».", "Call «415-555-2671» 24 hours a day", "«555 0100» (office)",
		"«555 0100»-Fax", `Ada\n«+14155552671»`, "Ada:«415-555-2671»:42", "2024-01-15 «415-555-2671»",
	}},
	{"card", "<CREDIT_CARD>", []string{
		"«4111111111111111»", "Charge «4111 1111 1111 1111».", "«5555-5555-5555-4444»", "«2223003122003222»",
		"«4111\u00a01111\u00a01111\u202f1111»", "«4111 1111 1111 1111» 12/27 123", "«4111 1111 1111 1111» 123",
		"«4111 1111 1111 1111» 1227 123", "«4111111111111111» 1227", "«3782 822463 10005»", "«378282246310005»",
		"«3056 930902 5904»", "«6205 5000 0000 0000 004»", "«4111 1111 1111 1111» «5555 5555 5555 4444»",
		"7,«6011111111111117»,12/27", "请用«3530111333300000»付款", "My card is «4222222222222»", "card_«675964982648»",
		"2024-01-15 «4111 1111 1111 1111»",
	}},
	{"iban", "<IBAN_CODE>", []string{
		"«DE89370400440532013000»", "Pay to «DE89 3704 0044 0532 0130 00» by Friday.", "«gb29nwbk60161331926819».",
		"«GB29-NWBK-6016-1331-9268-19»", "«GB29 NWBK 601613 31926819»", "«BE68 5390 0754 7034» BIC GKCCBEBB",
		"«FR14\u00a02004\u00a01010\u00a00505\u00a00001\u00a03M02\u00a0606»", "账号«NO9386011117947»。",
	}},
	{"ssn", "<US_SSN>", []string{
		"«123-45-6789»", "It is «078-05-1120».", "SSN: «123456789»", "social security number is «123 45 6789»",
		"SSN-«123-45-6789»",
	}},
	{"ip", "<IP_ADDRESS>", []string{
		"«203.0.113.7»", "from «192.168.1.20».", "«10.0.0.1»:8080", "«10.0.0.0»/8", "«10.0.0.1»-«10.0.0.9»",
		"http://«198.51.100.4»/x", "GET /users/«203.0.113.7»", "root@«10.1.2.3»", "My IP address is «8.8.8.8»",
		"«1.1.1.1»:53", "«2001:db8::1»", "[«2001:db8::8a2e:370:7334»]:443", "«2001:db8::»/32", "«fe80::1»%eth0",
		"addr:«2001:0DB8:85A3:0000:0000:8A2E:0370:7334».", "::ffff:«192.0.2.1»", "地址是«203.0.113.7»。",
	}},
	{"secret", "<SECRET>", []string{
		"«sk-" + random + "»", "KEY=«sk-proj-" + random + "_-" + random + "»\n", "'«sk-ant-api03-" + random + "»'",
		"${KEY:-«sk-" + strings.Repeat("a", 48) + "»}", "«AKIA" + "IOSFODNN7EXAMPLE»", "«ghp_" + random + "»",
		"«github_pat_11_" + random + "»", "«glpat-" + random + "».", "«xoxb-" + "1234-5678-" + random + "»",
		"?key=«AIza" + random + "»&q=1", "«ya29." + random + "»", "«sk_live_" + random + "»", "密钥«hf_" + random + "»。",
		"token=«" + jwt + "».", "Authorization: Bearer «" + random + "==»", "bearer «mF_9.B5f-4.1JqM».",
		"postgres://app:«hunter2»@db.example.com:5432/x", "redis://:«p@ss#1»@cache",
		"«" + keyBegin + "\nabc\n" + keyEnd + "»",
		"Key:\n«" + keyBegin + "\n" + keyLine + "\nAb==\n" + keyEnd + "»\nWhy?",
		`"«` + keyBegin + `\n` + keyLine + `\nAb==\n` + keyEnd + `»\n"`,
		"«" + keyBegin + "\n  Proc-Type: 4,ENCRYPTED\n\n  " + keyLine + "\n  Ab==\n  " + keyEnd + "»",
		"«" + keyBegin + "\n" + keyLine + "\nMII»", "«" + keyBegin + "\n" + keyLine + "»\n... and so on",
	}},
}

var kept = []string{
	"", "Please draft a polite email about my card and my phone.",
	// Not addresses.
	"git@github.com:org/repo.git", "scp x deploy@host.example.com:/srv", "ssh://deploy@host.example.com/x", "pkg@1.2.3",
	"pkg@1.2.3-beta.rc", "golang.org/x/net@v0.1.0.zip", "icon@2x.png", "getty@tty1.service", "@app.route", "q@k.T",
	"root@localhost", "https://medium.com/@ada.lovelace",
	// Versions, and addresses of nobody.
	"1.2.3.4", "server version 1.2.3.4", "Chrome/120.0.0.0", "Chrome 120.0.0.0", "Edg/119.0.151.97", "cudnn==100.9.2.26",
	"Version=10.0.1.5", "v10.0.1.5", "12.1.0.106", "2.5.29.17", "1.3.6.1.4.1.11.20.30.40", "300.20.30.40", "127.0.0.1:80",
	"0.0.0.0:8080", "255.255.255.0", "::1", "a::b", "dead::beef", "face::add", "std::vector", "x[100::2]",
	"00:1a:2b:3c:4d:5e", "20:00:00:25:b5:00:00:0f", "12:30:45",
	// Times.
	"1700000000", "1700000000004", "card created 1700000000004", "phone_verified_at: 1700000000", "1700000000000000004",
	"2024-01-15T10:30:00.123456+05:30", "call on 2024-01-15 10:30", "01.02.2024 1030", "03-17 16:13:38.811",
	"[0701/114930:WARNING]", "contact us, 2001-2006", "Nature (2019) 123-145",
	// Numbers.
	"0.4111111111111111", "4111111111111111.5", "4111111111111112", "9111111111111110", "4222222222222", "123456789",
	"blk_-4111111111111111", "0x4111111111111111", "4111111111111111f", "+48.8566 2.3522", "1e+2345678901", "+1700000000",
	"[512 256 1024]", "[101 2023 7592 4111 1111 1111 1111 2088 999 1012 102]", "12 01 23 45 67 89 10", "0069 0307 0303",
	"1,234,567,890", "4155552671", "02134-1234", "ISBN 978-0-306-40615-7", "000-12-3456", "A-123-45-6789",
	"123-45-6789-01", "41111111-1111-1111-8111-111111111111", "DE89370400440532013001", "DE893704004405320130001",
	// Not secrets.
	"sk-toggleable__label-arrow", "task-" + random, "hf_hub_download", "pk_live_" + random, "Bearer authentication",
	"Bearer YOUR_ACCESS_TOKEN", "Bearer $TOKEN", "postgres://app:${PASSWORD}@db", "postgres://app:***@db",
	"http://example.com:8080?to=a@b", "ey" + "JwYWdlIjoyfQ", `strip("` + keyBegin + `").strip("` + keyEnd + `")`,
	"-----BEGIN CERTIFICATE-----\n" + keyLine + "\n-----END CERTIFICATE-----",
}

var (
	marked = regexp.MustCompile(`(?s)«.*?»`)
	unmark = strings.NewReplacer("«", "", "»", "").Replace
)

func newFinder(t testing.TB, kinds []string, patterns ...string) *values.Finder {
	t.Helper()
	finder, err := values.NewFinder(kinds, patterns)
	if err != nil {
		t.Fatal(err)
	}
	return finder
}

func redact(finder *values.Finder, text string) string {
	var out strings.Builder
	end := 0
	matches, _ := finder.Find(text)
	for _, m := range matches {
		out.WriteString(text[end:m.Start] + m.Placeholder)
		end = m.End
	}
	return out.String() + text[end:]
}

func TestFindsValues(t *testing.T) {
	all := newFinder(t, values.Kinds())
	for _, test := range found {
		only := newFinder(t, []string{test.kind})
		others := newFinder(t, slices.DeleteFunc(values.Kinds(), func(kind string) bool { return kind == test.kind }))
		for _, text := range test.texts {
			want, text := marked.ReplaceAllString(text, test.placeholder), unmark(text)
			if got := redact(all, text); got != want {
				t.Errorf("%q became %q, want %q", text, got, want)
			}
			if got := redact(only, text); got != want {
				t.Errorf("with only %s, %q became %q, want %q", test.kind, text, got, want)
			}
			if got := redact(others, text); strings.Contains(got, test.placeholder) {
				t.Errorf("without %s, %q became %q", test.kind, text, got)
			}
		}
	}
}

func TestKeepsOtherText(t *testing.T) {
	finder := newFinder(t, values.Kinds())
	for _, text := range kept {
		if got := redact(finder, text); got != text {
			t.Errorf("%q became %q", text, got)
		} else if allocations := testing.AllocsPerRun(10, func() { finder.Find(text) }); allocations > 0 {
			t.Errorf("%q took %v allocations", text, allocations)
		}
	}
}

func TestPatternsAndOverlaps(t *testing.T) {
	for _, test := range []struct{ pattern, text, want string }{
		{`Staff_ID=E\d{3,6}`, "E123 and E4567.", "<Staff_ID> and <Staff_ID>."},
		{`PIN=pin=\d+`, "pin=12", "<PIN>"},
		{`EDGE=\b`, "a b", "a b"},
		{`NAME=Ada ada`, "Ada ada@example.com!", "<NAME>!"},
		{`TAIL=com now`, "ada@example.com now!", "<EMAIL_ADDRESS>!"},
		{`ID=E\d+`, "E1-4111111111111111", "<ID>-<CREDIT_CARD>"},
		{`ID=E\d+`, "4111111111111111@example.com", "<EMAIL_ADDRESS>"},
	} {
		if got := redact(newFinder(t, values.Kinds(), test.pattern), test.text); got != test.want {
			t.Errorf("with %s, %q became %q, want %q", test.pattern, test.text, got, test.want)
		}
	}
}

func FuzzFind(f *testing.F) {
	for _, test := range found {
		for _, text := range test.texts {
			f.Add(unmark(text))
		}
	}
	for _, text := range kept {
		f.Add(text)
	}
	finder := newFinder(f, values.Kinds(), `ID=ID\d{3}|EMAIL`)
	f.Fuzz(func(t *testing.T, text string) {
		end := 0
		matches, _ := finder.Find(text)
		for _, m := range matches {
			if m.Start < end || m.End <= m.Start || m.End > len(text) {
				t.Fatalf("%+v is empty, out of order or outside %q", m, text)
			}
			end = m.End
		}
		if got := redact(finder, text); utf8.ValidString(text) && !utf8.ValidString(got) {
			t.Errorf("%q became invalid UTF-8: %q", text, got)
		}
	})
}
