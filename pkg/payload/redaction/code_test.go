/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction_test

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
)

// harmlessCode has no secret, although most of it mentions one.
var harmlessCode = []string{
	`pin = input("Password: ")`,
	`pin = input('Password: ')`,
	`pin = getpass(f'{user} password: ')`,
	`url = base + "?api_key=" + key`,
	`url = base + "?api_key="+key`,
	"Write `password:` before it.",
	`print("It's wrong. Password: ", end="")`,
	`log("say \"password: \" twice")`,
	`The label "Salary:" is cut off.`,
	`input("""Password: """)`,
	"if not password:\n    raise ValueError(code)",
	"for password in passwords:\n    check(1)",
	"connect(\n    user, password,\n    host, port,\n)",
	"fields = [\n\tuser,\n\tpassword,\n\tport,\n]",
	"    12\tpassword\n    13\tretries",
	"func login(user, password string) {\n\tcheck(a1, b2)\n}",
	"Hello, how is my salary?\nI am new, and shy.",
	`password = ""`,
	`The screen has 15" and isn't mine`,
	"retries = 3", "```", "```python", `x = [1, {"a": 2`, "a,b", "", "# it's \"quoted\"", `"""`,
}

// secrets have the value MADEUP, and what each becomes.
var secrets = map[string]string{
	`API_KEY = "MADEUP"`:                               `API_KEY = "***"`,
	`password: MADEUP`:                                 `password: ***`,
	`{'salary': 'one MADEUP'}`:                         `{'salary': '***'}`,
	`const apiKey: string = "MADEUP";`:                 `const apiKey: string = "***";`,
	`db_password: Optional[str] = 'MADEUP'`:            `db_password: Optional[str] = '***'`,
	`val password: String? = "MADEUP"`:                 `val password: String? = "***"`,
	`const API_KEY: &'static str = "MADEUP";`:          `const API_KEY: &'static str = "***";`,
	`password: str | None = "MADEUP"`:                  `password: str | None = "***"`,
	`var password string = "MADEUP"`:                   `var password string = "***"`,
	`char password[16] = "MADEUP";`:                    `char password[16] = "***";`,
	`password: MADEUP1 = x`:                            `password: *** = ***`,
	`password = """MADEUP "a" b"""`:                    `password = """***"""`,
	"password = r'''\nMADEUP\n'''":                     `password = r'''***'''`,
	"password: |-\n  MADEUP\n\n  b\nport: 1":           "password: |-\n  ***\nport: 1",
	"- password: >\n    MADEUP\n  port: 1":             "- password: >\n    ***\n  port: 1",
	"passwords:\n- MADEUP\n- b\nport: 1":               "passwords:\n***\nport: 1",
	" 1\tpassword: |\n 2\t  MADEUP\n 3\tb: 1":          " 1\tpassword: |\n 2\t  ***\n 3\tb: 1",
	`curl -H "Authorization: Token MADEUP1" x`:         `curl -H "Authorization: Token <SECRET>" x`,
	"name,salary\nAda,MADEUP":                          "name,salary\nAda,***",
	`Rows: {"columns":["salary"],"data":[["MADEUP"]]}`: `Rows: {"columns":["salary"],"data":[["***"]]}`,
}

func TestHarmlessCodeNeverUncoversASecret(t *testing.T) {
	redactor := newRedactor(t, redaction.Rules{Fields: []string{"salary"}, Values: []string{"secret"}})
	for secret, redacted := range secrets {
		random := rand.New(rand.NewPCG(178, uint64(len(secret))))
		for range 200 {
			var code strings.Builder
			for range random.IntN(6) {
				code.WriteString(harmlessCode[random.IntN(len(harmlessCode))] + "\n")
			}
			before := "Fix:\n" + code.String()
			if got, want := redactRequest(redactor, message(before+secret)), message(before+redacted); canonical(got) != want {
				t.Errorf("\n got %s\nwant %s", got, want)
				break
			}
		}
	}
}

// canonical escapes the placeholders in JSON as package json does.
var canonical = strings.NewReplacer("<", `\u003c`, ">", `\u003e`).Replace

// A quote that is taken for the start of a value ends where the next value begins.
func TestWrongGuessHidesNoSecret(t *testing.T) {
	redactor := newRedactor(t, redaction.Rules{Values: []string{"secret"}})
	text := "prompt = \"Enter\nyour password: \"\napi_key = \"MADEUP\""
	if got := redactor.Text(text); strings.Contains(got, "MADEUP") {
		t.Errorf("got %q", got)
	}
}

// Each of these would take minutes if a reader went to the end for each name, quote or bracket.
func TestRepeatedOpeningsTakeLinearTime(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no concurrency for the race detector")
	}
	redactor := newRedactor(t, redaction.Rules{Fields: []string{"pin"}, Values: redaction.Kinds()})
	for _, opening := range []string{
		"pin=[", "pin=", `["a",`, "x\",\"y\n", "pin:\n ", "authorization: a b=c,", "a=1+",
		"pin=[\n\n", "curl ", "curl '", "name: pin ", "--pin ", "<pin><![CDATA[", "[['", "a,pin\n\n", "pin|a\n",
	} {
		text := "Fix:\na,pin\n1,2\n" + strings.Repeat(opening, 50_000) + strings.Repeat("]", 50_000) + " end"
		if got := redactRequest(redactor, message(text)); strings.Contains(got, "1,2") {
			t.Errorf("%q: got %.100s", opening, got)
		}
	}
}

func FuzzText(f *testing.F) {
	for secret := range secrets {
		f.Add(secret)
	}
	for _, code := range harmlessCode {
		f.Add(code)
	}
	redactor := newRedactor(f, redaction.Rules{Fields: []string{"salary"}, Values: redaction.Kinds()})
	f.Fuzz(func(t *testing.T, text string) {
		redactRequest(redactor, text)
		if got := redactRequest(redactor, message(text)); got != "omitted" && !json.Valid([]byte(got)) {
			t.Errorf("%q became %q", text, got)
		}
	})
}
