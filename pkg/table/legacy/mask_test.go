/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// TestMask: a secret in a named member reaches neither the files nor the store, and the rest of the body stays as it
// was, byte for byte. An empty result means that the body was left out.
func TestMask(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const none = ""
	for name, test := range map[string][2]string{
		"every depth":   {`{ "a":[{"password" : "SECRET" , "b":1.0}],"c":"é"}`, `{ "a":[{"password" : "***" , "b":1.0}],"c":"é"}`},
		"every case":    {`{"PassWord":"SECRET"}`, `{"PassWord":"***"}`},
		"escaped name":  {`{"p\u0061ssword":"SECRET"}`, `{"p\u0061ssword":"***"}`},
		"every kind":    {`{"password":{"x":["SECRET"]},"pin":12345678 ,"a":null}`, `{"password":"***","pin":"***" ,"a":null}`},
		"twice":         {`{"pin":"SECRET","pin":"SECRET"}`, `{"pin":"***","pin":"***"}`},
		"no name":       {`{"a":"passwordless","b":["opinion","SPINNING pinned","spin","pines"],"n":1e999}`, `{"a":"passwordless","b":["opinion","SPINNING pinned","spin","pines"],"n":1e999}`},
		"a longer name": {`{"new_password":"SECRET","cardPin":"SECRET","user.password":"SECRET","shipping":1}`, `{"new_password":"***","cardPin":"***","user.password":"***","shipping":1}`},
		"other signs":   {`{"cardNumber":"SECRET","card-number":"SECRET","Card Number":"SECRET","CARDNUMBER":"SECRET"}`, `{"cardNumber":"***","card-number":"***","Card Number":"***","CARDNUMBER":"***"}`},
		"capitals": {
			`{"DBPassword":"SECRET","PGPASSWORD":"SECRET","dbpassword":"SECRET","SIMPin":"SECRET","PINCode":"SECRET"}`,
			`{"DBPassword":"***","PGPASSWORD":"***","dbpassword":"***","SIMPin":"***","PINCode":"***"}`,
		},
		"plurals": {
			`{"passwords":["SECRET"],"PINs":"SECRET","CARD_NUMBERS":"SECRET","identities":"SECRET","hashes":"SECRET"}`,
			`{"passwords":"***","PINs":"***","CARD_NUMBERS":"***","identities":"***","hashes":"***"}`,
		},
		"a text in parts": {
			`{"parts":[{"text":"The pass"},{"text":"word is"},{"text":" SECRET"}]}`,
			`{"parts":[{"text":"***"},{"text":"***"},{"text":"***"}]}`,
		},
		"a tensor": {
			`{"inputs":[{"name":"age","data":[42]},{"name":"password","datatype":"BYTES","data":["SECRET"]}]}`,
			`{"inputs":[{"name":"age","data":[42]},"***"]}`,
		},
		"a tensor in binary":   {`{"inputs":[{"name":"password","parameters":{"binary_data_size":10}}]}` + "\x06\x00\x00\x00SECRET", none},
		"columns":              {`{"dataframe_split":{"columns":["age","password"],"data":[[42,"SECRET"]]},"a":1}`, `{"dataframe_split":"***","a":1}`},
		"a name and its value": {`{"a":[{"value":"SECRET","key":"Password"}]}`, `{"a":["***"]}`},
		"lines with a header":  {"[\"age\",\"password\"]\n[42,\"SECRET\"]\n", none},
		"JSON in a question": {
			`{"messages":[{"role":"system","content":"Be kind."},{"role":"user","content":"Here is the record: {\"password\":\"SECRET\"}"}]}`,
			`{"messages":[{"role":"system","content":"Be kind."},"***"]}`,
		},
		"JSON in a long text": {`{"system":"This is the record of the customer, use it for your answer:\n\n` + "```json\\n" + `{\"pin\":\"SECRET\"}","a":1}`, `{"system":"***","a":1}`},
		"JSON in JSON":        {`{"a":"{\"b\":\"{\\\"password\\\":\\\"SECRET\\\"}\"}"}`, `{"a":"{\"b\":\"{\\\"password\\\":\\\"***\\\"}\"}"}`},
		"a table in a text":   {`{"a":{"csv":"age,password\n42,SECRET"},"b":1}`, `{"a":"***","b":1}`},
		"lines of JSON":       {"{\"pin\":\"SECRET\"}\r\n\n{\"a\":1}\n{\"pin\":\"SECRET\"}", "{\"pin\":\"***\"}\r\n\n{\"a\":1}\n{\"pin\":\"***\"}"},
		"arguments of a tool": {
			`{"name":"login","arguments":"{\"user\":\"<é>\", \"password\":\"SECRET\"}","more":" [\"<\"]"}`,
			`{"name":"login","arguments":"{\"user\":\"<é>\", \"password\":\"***\"}","more":" [\"<\"]"}`,
		},
		"arguments that broke off":      {`{"a":{"arguments":"{\"password\":\"SECRET"}}`, `{"a":"***"}`},
		"JSON with a question":          {`{"a":{"content":"{\"password\":\"SECRET\"} what is this?"}}`, `{"a":"***"}`},
		"two bytes for a letter":        {"{\x00\"\x00p\x00a\x00s\x00s\x00w\x00o\x00r\x00d\x00", none},
		"a partial body":                {`{"user":"x","password":"SECRET`, none},
		"a partial body with lines":     {"{\n\"password\"\n:\n\"SECRET\"", none},
		"a partial body, escaped":       {`{"p\u0061ssword":"SECRET`, none},
		"a partial body without a name": {`{"instances":[1,2`, `{"instances":[1,2`},
		"an event of several lines":     {"data: {\ndata: \"password\":\ndata: \"SECRET\"}\n\n", none},
		"a form":                        {"user=x&password=SECRET", none},
		"a form with brackets":          {"user%5Bpassword%5D=SECRET", none},
		"XML":                           {"<user><Password>SECRET</Password></user>", none},
		"no JSON":                       {"502 Bad Gateway", "502 Bad Gateway"},
		"no text":                       {"\x1f\x8bSECRET\xff", none},
		"very deep":                     {strings.Repeat(`[`, 1e5) + `{"password":"SECRET"}`, none},
		"very deep in a value":          {`{"password":` + strings.Repeat(`[`, 1e5) + `"SECRET"`, none},
	} {
		t.Run(name, func(t *testing.T) {
			to, _ := open(t, func(o *table.Options) { o.Redact = []string{"password", "pin", "card_number", "identity", "hash"} })
			request, response := event("request", 1, noon, test[0]), event("response", 1, noon, test[0])
			add(t, to, request, response)
			write(t, to)
			omitted := map[bool]string{true: "redaction", false: "NULL"}[test[1] == none]
			for _, r := range requireRows(t, to.Dir, 1) {
				if r.Request == nil {
					r.Request = new(string)
				}
				if r.Response == nil {
					r.Response = new(string)
				}
				if *r.Request != test[1] || *r.Response != test[1] || text(r.RequestOmitted) != omitted {
					t.Errorf("got  %.200s, %.200s, omitted %s\nwant %.200s", *r.Request, *r.Response, text(r.RequestOmitted), test[1])
				}
			}
			if store, err := os.ReadFile(filepath.Join(to.Dir, "sidenote.db")); err != nil || bytes.Contains(store, []byte("SECRET")) {
				t.Errorf("the store has the secret, %v", err)
			}
		})
	}
}

// TestMaskPieces: a stream has the arguments of a tool in pieces, and no piece shows what is a secret. Other streams stay
// as they came.
func TestMaskPieces(t *testing.T) {
	stream := func(pieces ...string) (stream string) {
		for _, piece := range pieces {
			stream += fmt.Sprintf("data: {\"choices\":[{\"index\":0,\"delta\":{\"tool_calls\":[{\"index\":0,\"function\":{\"arguments\":%q}}]}}]}\n\n", piece)
		}
		return stream
	}
	const end = "data: {\"choices\":[{\"index\":0,\"delta\":{},\"finish_reason\":\"tool_calls\"}]}\n\ndata: [DONE]\n\n"
	for _, test := range []struct{ body, want string }{
		{stream(`{"pass`, `word":"SECRET"}`) + end, `{"choices":[{"finish_reason":"tool_calls","index":0,"message":{"content":null,"tool_calls":[{"function":{"arguments":"{\"password\":\"***\"}"}}]}}]}`},
		{stream(`{"pass`, `word":"SECRET"`), "NULL"},
		{"{\"message\":{\"content\":\"{\\\"pass\"},\"done\":false}\n{\"message\":{\"content\":\"word\\\":\\\"SECRET\"},\"done\":false}\n", "NULL"},
		{stream(`{"na`, `me":"x"}`) + end, stream(`{"na`, `me":"x"}`) + end},
		{stream(`a text`, ` that breaks off`), stream(`a text`, ` that breaks off`)},
		{stream(`The pass`, `word is SECRET`) + end, `{"choices":[{"finish_reason":"tool_calls","index":0,"message":{"content":null,"tool_calls":[{"function":"***"}]}}]}`},
		{`{"choices":[{"message":{"content":"\"data:\""}}]}`, `{"choices":[{"message":{"content":"\"data:\""}}]}`},
	} {
		to, _ := open(t, func(o *table.Options) { o.Redact = []string{"password"} })
		answer := event("response", 1, noon, test.body)
		answer.SetSubject("/v1/chat/completions")
		add(t, to, answer)
		write(t, to)
		if got := text(rowsIn(t, to.Dir)[0].Response); got != test.want {
			t.Errorf("got  %s\nwant %s", got, test.want)
		}
	}
}
