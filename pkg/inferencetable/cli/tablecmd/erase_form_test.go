/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"encoding/base64"
	"net/url"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

func TestEraseReadsAFormFieldLikeABody(t *testing.T) {
	t.Parallel()
	const binary = "\x01\xfe\x00\x03 not a text"
	form := func(value string) string { return url.Values{"a": {"1"}, "json": {value}}.Encode() }
	inJSON := func(file string) string { return `{"b64": "` + base64.StdEncoding.EncodeToString([]byte(file)) + `"}` }
	part := func(value string) string {
		return "--b\r\nContent-Disposition: form-data; name=\"json\"\r\n\r\n" + value + "\r\n--b--\r\n"
	}
	// .NET does not quote a name.
	unquoted := func(file string) string {
		const header = "--b\r\nContent-Disposition: form-data; name="
		return header + "a\r\n\r\n1\r\n" + header + "b64\r\n\r\n" +
			base64.StdEncoding.EncodeToString([]byte(file)) + "\r\n--b--\r\n"
	}
	for name, test := range map[string]struct {
		body       string
		wantStatus int
		want       string
	}{
		"letter in JSON":      {form(inJSON("Dear Marisol, hello")), 0, "Erased 1"},
		"binary file in JSON": {form(inJSON(binary)), 1, "Erased 0"},
		"binary file":         {form(binary), 1, "Erased 0"},
		"letter in UTF-16":    {form("M\x00a\x00r\x00i\x00s\x00o\x00l\x00"), 0, "Erased 1"},
		"letter in a part":    {part(inJSON("Dear Marisol, hello")), 0, "Erased 1"},
		"PDF in a part":       {part("%PDF-1.4 1 0 obj"), 1, "Erased 0"},
		"unquoted letter":     {unquoted("Dear Marisol, hello"), 0, "Erased 1"},
		"unquoted binary":     {unquoted(binary), 1, "Erased 0"},
		"after a raw space":   {"note=a b&" + form(inJSON("Dear Marisol, hello")), 0, "Erased 1"},
		"after raw JSON":      {`meta={"a":1}&` + form(inJSON(binary)), 1, "Erased 0"},
		"dashes, but no form": {"---\r\n" + inJSON("Dear Marisol, hello"), 0, "Erased 1"},
		"link in prose":       {"See /a?b=1&c=%00", 0, "Erased 0"},
		"another letter":      {form(inJSON("Dear Erika, hello")), 0, "Erased 0"},
		"prose in JSON":       {form(`{"data": "` + strings.Repeat("Room 12 is free ", 99) + `"}`), 0, "Erased 0"},
		"prose in Latin-1":    {form("caf\xe9 au lait"), 0, "Erased 0"},
		"prose in a part":     {part("Room 12 is free"), 0, "Erased 0"},
	} {
		t.Run(name, func(t *testing.T) {
			source := clitest.NewTable(t)
			source.AddRequest("a", "application/x-www-form-urlencoded", test.body)
			clitest.CheckResult(t, cli.Run(t, "erase Marisol --yes --max-delete=99 --from "+source.URL),
				test.wantStatus, test.want)
		})
	}
}
