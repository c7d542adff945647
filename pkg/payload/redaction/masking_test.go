/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction_test

import (
	"encoding/json"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
)

func TestMaskingHasOneRuleInEveryFormat(t *testing.T) {
	harmless := []string{"7", "Y", "N/A", "äöü", "yes", "FALSE", "12.0", "^1.7.1", ">=2024.1", "1.0.0-beta.2", "^1.x", "<1.2.3"}
	plain := []string{"account", "Sunshine", "48213799", "Bitte geben Sie es ein.", "パスワード"}
	keys := []string{"a1b2", "made-up-93", "12.03.1985", "sunShine", "Bearer a1b2", "1.7.1x"}
	for name, spared := range map[string][][]string{
		"password": {harmless}, "failed_password": {harmless}, "hashicorp_api_key": {harmless}, "isapi_key": {harmless},
		"forgot_password_access_token": {harmless}, "Azure OpenAI API Key": {harmless}, "Azure SQL Admin Password": {harmless},
		"aws secret access key": {harmless}, "My production database password": {harmless},
		"Portland OR office password": {harmless}, "Wrong admin password": {harmless},
		"Order afterhours portal password": {harmless}, "Card PIN or password": {harmless},
		"Problems after changing password": {harmless}, "After hours door password": {harmless},

		"I forgot my password": {harmless, plain}, "Please enter your password": {harmless, plain},
		"Customer cannot remember password": {harmless, plain}, "User forgot account password": {harmless, plain},
		"Invalid username or password": {harmless, plain}, "Sign in after you reset the password": {harmless, plain},
		"Invalid Azure API key": {harmless, plain}, "Wrong Wi-Fi network password": {harmless, plain},
		"Login failed - incorrect password": {harmless, plain}, "Create new secret key": {harmless, plain},

		"has_password": {harmless, plain, keys}, "usesApiKey": {harmless, plain, keys},
		"Forgot password": {harmless, plain, keys}, "IS-ACCESS-TOKEN": {harmless, plain, keys},
	} {
		for kind, values := range [][]string{harmless, plain, keys} {
			for _, value := range values {
				formats := map[string]string{
					"JSON":   `{"a":"b",` + quote(name) + ":" + quote(value) + "}",
					"string": message(`{` + quote(name) + ":" + quote(value) + "}"),
					"Python": message("{'a': None, '" + name + "': '" + value + "'}"),
					"form":   "a=b&" + url.QueryEscape(name) + "=" + url.QueryEscape(value),
					"CSV":    "a," + name + "\nb," + value + "\n",
				}
				for format, body := range formats {
					got := redactRequest(newRedactor(t), body)
					if stays := got == body; stays != (kind < len(spared)) {
						t.Errorf("%s: %s became %s", format, body, got)
					}
				}
			}
		}
	}
}

func TestMaskingOfLiteralsInStrings(t *testing.T) {
	checkSamples(t, newRedactor(t),
		`{"a":"{\"password\": \"«made-up»\"}\nExit code 0: {\"password\": \"stays\"}"}`,
		`{"a":"[{'at': datetime.date(2026, 1, 2), 'id': ObjectId('a'), 'password': '«it\\'s \"so\"»'}]"}`,
		`{"a":"({'api_key': b'«made-up»', 'password': \"«it's so»\"},)"}`,
		`{"a":"{1: {'user': 'ada'}, 2: {'password': '«made-up»'}}"}`,
		`{"a":"{\"it's\": 1, 'password': {0: '«made-up»', 10: '«made-up»'}}"}`,
		`{"a":"{'body': '{\"password\": \"«made-up»\"}'}"}`,
		`{"a":[1,"{'headers': {'Authorization': '«Basic a1»'}}"]}`,
		`{"a":"[['user', 'password'], ['ada', '«made-up»']]"}`,
		`{"a":"{\u0027password\u0027: «\u0027made-up\u0027→'***'»}"}`,
		`{"a":"{\"on\": True, 'user': 'ada', 'password': '«made-up»'}"}`,
		`{"a":"{\"password\": '«made-up»'}"}`,
		`{"a":"{'note': '''it's \"so\"''', 'password': '''«made-up»'''}"}`,
		`{"a":"{'user': 'ada'}, {'password': '«made-up»'}"}`,
		`{"a":"[{'name': 'DB_PASSWORD', 'value': '«made-up»'}]"}`,
		`{"a":"{'user': ': ', 'password': '«made-up»'}"}`,
		`[{'user': 'ada', 'password': '«made-up»'}] and {"api_key": "«made-up»"}`,
		`{"a":"{'password': «'ma→'***'»"}`,
		`{"a":[{"Name":"DB_PASSWORD","Value":"«made-up»"},{"label":"Password","value":"stays"}]}`,

		`{"a":"post({'password': 'stays'})","b":"{'user': user, 'password': password}","api_key":"«made-up»"}`,
		`{"a":"[INFO] sent {'password': 'stays'}"}`,
	)
}

// pythonRepr writes a random value in which each password is MADEUP, and each other string ends in KEPT.
func pythonRepr(random *rand.Rand, depth int) string {
	items := make([]string, 1+random.IntN(3))
	switch n := random.IntN(6); {
	case depth > 0 && (n < 2 || depth > 3):
		return pick(random, "None", "True", "-1.5", "Decimal('1.5')", "set()", "<Job at 0x7f>", `'a: b KEPT'`, `"it's KEPT"`,
			`'say "a" \'b\' KEPT'`, `b'\xff\\ KEPT'`, `'} ) KEPT'`)
	case n < 4:
		for i := range items {
			items[i] = pick(random, "'user': ", "'rows': ", "17: ") + pythonRepr(random, depth+1)
		}
		items[random.IntN(len(items))] = pick(random, "'password': ", "'X-Api-Key': ") + pick(random, "'MADEUP'", `"it's MADEUP"`)
		return "{" + strings.Join(items, ", ") + "}"
	}
	for i := range items {
		items[i] = pythonRepr(random, depth+1)
	}
	brackets := pick(random, "[]", "()")
	return brackets[:1] + strings.Join(items, ", ") + brackets[1:]
}

func TestPythonLiteralLosesOnlyItsCredentials(t *testing.T) {
	redactor, random := newRedactor(t), rand.New(rand.NewPCG(187, 3))
	for range 2000 {
		literal := pythonRepr(random, 0)
		var got struct{ Messages []struct{ Content string } }
		if err := json.Unmarshal([]byte(redactRequest(redactor, message(literal))), &got); err != nil {
			t.Fatalf("%s: %v", literal, err)
		}
		if want := strings.NewReplacer("it's MADEUP", "***", "MADEUP", "***").Replace(literal); got.Messages[0].Content != want {
			t.Fatalf("\n got %s\nwant %s", got.Messages[0].Content, want)
		}
	}
}

func TestQuotedSecretKeepsLengthPrefixes(t *testing.T) {
	body := payload.Body{ContentType: "application/grpc", Data: []byte("\x00\x00\x00\x00\x0a\x0a\x08made-up1")}
	got, err := newRedactor(t).Body("/", rewrite.Source{Body: body, Secrets: []string{"made-up1"}}, 0)
	if want := "\x00\x00\x00\x00\x0a\x0a\x08********"; err != nil || string(got.Data) != want {
		t.Errorf("got %q (%v), want %q", got.Data, err, want)
	}
}

func TestMaskingOfNumbers(t *testing.T) {
	checkSamples(t, newRedactor(t),
		`{"password":«4821→"***"»}`,
		`{"a":"{'password': «48213799→\"***\"»}"}`,
		`{"api_key":"«made-up»","failed_password":999,"reset_password":0.93125,"has_password":1000,"I forgot my password":4821}`,
		`{"api_key":"«made-up»","properties":{"password":{"type":"string","maxLength":1024}},"new_password":null}`,
	)
}

func TestMaskingOfALiteralInAStream(t *testing.T) {
	for _, literal := range []string{"{'password': 'MADEUP'}", "({'a': 1, 'api_key': 'MADEUP'},)"} {
		for size := 1; size < len(literal); size++ {
			var stream strings.Builder
			for piece := range slices.Chunk([]byte(literal), size) {
				stream.WriteString(`data: {"choices":[{"delta":{"content":"` + string(piece) + `"}}]}` + "\n\n")
			}
			body := payload.Body{ContentType: "text/event-stream", Data: []byte(stream.String())}
			got, err := newRedactor(t).Body("/", rewrite.Source{Body: body}, 0)
			if err != nil || strings.ContainsAny(string(got.Data), "MADEUP") {
				t.Errorf("got %q (%v)", got.Data, err)
			}
		}
	}
}

func TestMaskingOfEventsWithSeveralLines(t *testing.T) {
	checkSamples(t, newRedactor(t),
		"data: {\ndata:  \"user\": \"ada\",\ndata:  \"password\": \"«made-up»\"\ndata: }\n\n",
		"data: {\"name\": \"password\",\r\ndata: \"value\": \"«made-up»\"}\r\ndata: {\"value\": \"stays\"}\r\n",
	)
}
