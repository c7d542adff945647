/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
)

// change marks a range of a sample: «before→after», or «before» for one that becomes ***.
var change = regexp.MustCompile(`(?s)«(.*?)(→(.*?))?»`)

func checkSamples(t *testing.T, redactor *redaction.Redactor, samples ...string) {
	t.Helper()
	for _, sample := range samples {
		want := change.ReplaceAllStringFunc(sample, func(marked string) string {
			if match := change.FindStringSubmatch(marked); match[2] != "" {
				return match[3]
			}
			return "***"
		})
		body := payload.Body{Data: []byte(change.ReplaceAllString(sample, "$1"))}
		got, err := redactor.Body("/", rewrite.Source{Decoder: payload.ForPath("/v1/chat/completions"), Body: body}, 1<<20)
		if err != nil || string(got.Data) != want {
			t.Errorf("%v\n got %q\nwant %q", err, got.Data, want)
		}
	}
}

func TestDefaultMasking(t *testing.T) {
	const call = `data: {"choices":[{"delta":{"tool_calls":[{"index":0,"function":{"arguments":"%s"}}]}}]}` + "\n\n"
	const block = `data: {"index":%d,"delta":{"partial_json":"%s"}}` + "\n\n"
	checkSamples(t, newRedactor(t),
		`{"arguments":"{\"user\": \"\u00e9\", \"password\": \"«xxxx»\"}"}`,
		`{"a":["{\"b\":\"{\\\"api_key\\\":\\\"«xxxx»\\\"}\"}"]}`,
		`{"a":"{\u0022url\u0022:\u0022a:b\u0022,\u0022api_key\u0022:«\u0022xxxx\u0022→\"***\"»}"}`,
		`{"a":"\n {\"headers\":{\"Authorization\":[\"«xxxx»\"]}}"}`,
		fmt.Sprintf(call+call+call, `{\"pass`, `word\":\"«xxx→***\"»`, `«y\"→»}`),
		fmt.Sprintf(block+block+block, 1, `{\"password\":`, 2, `{\"a\":`, 1, `\"«xxxx»\"}`),
		`{"tools":[{"google_maps":{"auth_config":{"api_key_config":{"api_key_string":"«xxxx»"}}}}]}`,
		`{"azure_ad_token":"«xxxx»","aws_web_identity_token":"«xxxx»","langfuse_secret":"«xxxx»","pad_token":"yyyy"}`,
		`{"environment":{"network":{"allowlist":[{"domain":"a","transform":[{"A":"«xxxx»"}]},{"transform":{"A":"«xxxx»"}}]}}}`,
		`{"extra_headers":{"Cookie":"«xxxx»","Ocp-Apim-Subscription-Key":"«xxxx»"},"cookie":"oats","transform":{"a":"b"}}`,
		`{"a":1,,"b":True,"password":"«xxxx»"}`,
		`{"API Key":"«xxxx»","my new password":"«xxxx»","AWS Secret Access Key":"«xxxx»","my_very_own_password":"«xxxx»"}`,
		"Access key ID,Secret access key\nAKIA1,«xxxx»\n",

		`{"has_password":"yes","uses_api_key":"No","a_password":"TRUE","b_password":"false","c_password":"«yes1»"}`,
		`{"I forgot my password":"account"}`,
		"has_password=yes&password=«xxxx»",
		`{"content":"Use {\"password\": \"xxxx\"} here"}`,
		`{"content":"{\"password\": \"«xxxx»\"} is what I sent"}`,
		`{"tools":[{"input_schema":{"default":"{\"password\":\"xxxx\"}"}}]}`,
		`{"history":[["forgot password","Click reset"],["thanks","Bye"]],"instances":[["password"],["hello"]]}`,
		`{"instances":[["my","password"],["it","is","bad"]],"labels":["reset_password","other"],"data":["aaaa","bbbb"]}`,
		"user,action\nada,reset_password\nbob,login\n",
	)
}

// No other field of these bodies makes the fast check admit them.
func TestDefaultMaskingFindsALoneCredential(t *testing.T) {
	checkSamples(t, newRedactor(t),
		`{"user":{"0":"ada","1":"bob"},"password":{"0":"«xxxx»","1":"«yyyy»"}}`,
		`{"content":"{\"password\": {\n \"0\": \"«xxxx»\"}}"}`,
		`{"columns":["size in \"","dir\\","password"],"data":[["a","b","«xxxx»"]]}`,
		`{"content":"[[\"a\\\"\",\"password\"],[\"b\",\"«xxxx»\"]]"}`,
		`["{\"columns\":[\"password\"],\"data\":[[\"«xxxx»\"]]}","b"]`,
		`{"name":"The \"admin\" password","value":"«xxxx»"}`,
		`{"extra_headers":[{"name":"Authorization","value":"«xxxx»"}]}`,

		`{"headers":{},"password":{"type":"string","0":"xxxx"}}`,
	)
}

func TestFenceThatBeginsWithAWideSpace(t *testing.T) {
	checkSamples(t, newRedactor(t, redaction.Rules{Values: []string{"email"}}),
		"```\n\u3000あて先：«ada@example.com→<EMAIL_ADDRESS>»\n```")
}

func TestRuleSparesNothing(t *testing.T) {
	for _, rules := range []redaction.Rules{{Fields: []string{"password"}}, {Values: []string{"secret"}}} {
		checkSamples(t, newRedactor(t, rules), `{"has_password":"«yes»","I forgot my password":"«account»"}`,
			"age,failed_password\n41,«1»\n", `{"forgot_password":"«Oublié ?»","generate-password":"«^1.7.1»"}`)
	}
}

func TestFormsOfValues(t *testing.T) {
	const phone, card, secret = "→<PHONE_NUMBER>»", "→<CREDIT_CARD>»", "→<SECRET>»"
	const random = "Zq7Lm2Xv9Rt4" + "Kp8Wn3Bc6Yd1Hf5Js0GaUe2Ti7Oo"
	redactor := newRedactor(t, redaction.Rules{Fields: []string{"salary"}, Values: redaction.Kinds()})
	checkSamples(t, redactor,
		"電話は«０９０－１２３４－５６７８"+phone+"、«０９０ー１２３４ー５６７８"+phone+"、«ｔａｒｏ＠example.com→<EMAIL_ADDRESS>»です",
		"«٠١٧١ ١٢٣٤٥٦٧"+phone+" و «۴۱۱۱۱۱۱۱۱۱۱۱۱۱۱۱"+card+" «४१११ ११११ ११११ ११११"+card,
		"２０２６－１２－０５に１２，８００円、ｓａｌａｒｙ＝«７１»",
		`{"ssn":"«２１９０９９９９９→<US_SSN>»","ｓａｌａｒｙ":"«x»","phone_2":{"0":"«4155550132`+phone+`"}}`,
		`{"cc_num":[«4111111111111111→"<CREDIT_CARD>"», 4111111111111112, 12],"at":4111111111111111}`,
		`{"card":«4111111111111111.0→"<CREDIT_CARD>"»,"pan":«4.111111111111111E15→"<CREDIT_CARD>"»}`,
		`{"card_created":1799168632281000,"card_score":0.4111111111111111}`,
		`["{\"ssn\":\"«219099999→<US_SSN>»\"}","{\"a\":1,\"ssn\":\"«219099999→<US_SSN>»\"}"]`,
		"See:\ncard,visa\nssn,«219099999→<US_SSN>»\nphone,«4155550132"+phone,
		"| Field | Value |\n|---|---|\n| Salary | «none» |\n| City | Ulm |\n",
		"12 34 56 78 90 12 «415-555-0132"+phone+" 7 8 «+49 30 1234567"+phone,
		"order,phone\n7301550132,«4155550132"+phone+"\n",

		"Authorization: Basic «dXNlcjpwdw=="+secret+"\nAccept: a",
		`h["Proxy-Authorization"] = "token «abc123`+secret+`"`,
		`Set("Authorization", "Basic «dXNlcjpwdw==`+secret+`")`,
		`Authorization: Digest «username="ada", response=6629fae4`+secret+" ok",
		"Authorization: AWS4-HMAC-SHA256 «Credential=a/b, Signature=5d67"+secret,
		"authorization: «"+random+secret,
		`{"Authorization":"Basic «dXNlcjpwdw==`+secret+`","card":{"authorization":"granted"}}`,
		"Authorization: required for access. Authorization: Bearer YOUR_TOKEN, Authorization: Basic $TOKEN",
		"See xai-org/grok-1, pplx-7b-online, nvapi-docs, dapifer and AQ.1",
	)
	for _, prefix := range []string{"AQ.Ab8", "xai-", "gsk_", "nvapi-", "pplx-", "ABSK", "bedrock-api-key-"} {
		checkSamples(t, redactor, "It fails with «"+prefix+random+secret+".")
	}
	for _, prefix := range strings.Fields("tgp_v1_ r8_ csk- lsv2_pt_ lsv2_sk_ vck_ pcsk_ jina_ tvly- rpa_ wandb_v1_") {
		checkSamples(t, redactor, "It fails with «"+prefix+random+secret+".", prefix+"embeddings_for_the_index_of_all_documents")
	}
	checkSamples(t, redactor, "It fails with «xai-Zq7_"+random+secret+".")
	checkSamples(t, redactor, "It fails with «dapi"+strings.Repeat("0a1b", 8)+"-2"+secret+".")
}

func TestTablesInProse(t *testing.T) {
	checkSamples(t, newRedactor(t, redaction.Rules{Fields: []string{"salary"}}),
		"See:\nname,salary\nAda,«71»\n\"Lind,\nMara\",«52»\nWho earns most, Ada or Mara?",
		"See:\nname, salary\nAda Lind, «71»\nBob, «high»\nThanks, and be brief.",
		"See:\nname,salary\nAda,«71»\n«Lind»,«Mara»,«52»\n",
		"Rows:\n+---+\n| name | salary |\n+---+\n| Ada | «71» |\n+---+\n",
		"See:\nkind,amount\nsalary,100\nrent,200\n",
		"Hello, my salary\nis low, sadly\nBye",
		`{"a":"data:text/csv;base64,«c2FsYXJ5Cjcx→c2FsYXJ5CioqKg==»"}`,
	)
}

func TestEndOfATable(t *testing.T) {
	checkSamples(t, newRedactor(t, redaction.Rules{Fields: []string{"salary"}}),
		"See:\nname,salary\nAda,«71»\n\n...\nBob,«52»\n\n\n\nUlm,126\n",
		"See:\nname,salary\nAda,«71»\n\nWho earns most, Ada, Bob or Mara?\nThanks, Ada",
		"See:\nname,salary\nAda,«71»\n\nname,salary\nBob,«52»\n\nsalary,city,age\n«63»,Ulm,41\n",
		"| name | salary |\n|---|---|\n| Ada | «71» |\n\n| city | size |\n|---|---|\n| Ulm | 126 |\n",
		"See:\ntime,topic,amount\n10:00:00Z,salary,100\n11:00:00Z,rent,200\n",
		"I asked for a salary of 50,000\nand got 1,200,000",
		"See [['name', 'salary'], ['Ada', '«71»']] and {'columns': ['salary', 'age'], 'data': [[«71→\"***\"», 41]]}",
	)
	checkSamples(t, newRedactor(t, redaction.Rules{Values: []string{"ssn"}}),
		"See:\nname,ssn\nAda,«219099999→<US_SSN>»\nLind,Mara,«219099998→<US_SSN>»\n")
}

func TestValuesApartFromTheirNames(t *testing.T) {
	const secret = "→<SECRET>»"
	checkSamples(t, newRedactor(t, redaction.Rules{Values: []string{"secret"}}),
		"env:\n- name: DB_PASSWORD\n  value: «a1»\n- name: CITY\n  value: Ulm\n",
		"env:\n- value: Ulm\n  name: CITY\n- value: \"«a 1»\"\n  name: db.password\n",
		"env:\n- name: DB_PASSWORD\n  valueFrom:\n    secretKeyRef: «{key: password}»\n- name: CITY\n  value: Ulm\n",
		" 7\t- name: API_KEY\n 8\t  value: |\n 9\t    «a1»\n10\t- name: CITY\n11\t  value: Ulm",
		"Got Env(name='password', type='str', value='«+a1»'), Env(name='city', value='Ulm')",
		`{"Tags":[{"Key":"secret","Value":"«a1»"},{"Key":"city","Value":"Ulm"}],"a":{"label":"secret","value":"«a1»"}}`,
		`<add key="Db:Password" value="«a1»"/><add value="«a1»" key="secret"/><add key="City" value="Ulm"/>`,
		`<password encrypted="false">«a1»</password><x:secret><![CDATA[«a<1»]]></x:secret><city>Ulm</city>`,
		"<property><name>password</name><value>«a1»</value></property><password hint=\"x\"/><city>Ulm</city>",

		"login --password «a1» -P 3306 --api-key '«a 1»' --city Ulm",
		"login --password-stdin example.com --no-password db1 --password --verbose now --password | tee",
		"curl -sS -H 'A: b; c' \\\n  -u admin:«a1"+secret+" https://a.test:8080",
		`curl --user "admin:«a 1`+secret+`" x; curl -su admin:'«a 1`+secret+`' x; curl -uadmin:«$a1`+secret,
		`curl -u "$USER:$PASSWORD" x && docker run -u 1000:1000 a; curl x | git push -u origin main:main`,
	)
}

func TestUnclosedValues(t *testing.T) {
	checkSamples(t, newRedactor(t, redaction.Rules{Fields: []string{"salary"}, Values: []string{"secret"}}),
		"Salary: «[71, 80) is\nthe top.»\n\nWrite a report. Salary: «[52»\n\nBye",
		"The log says salary: \"«71»\r\n\r\nWrite a report.",
		"salary: «[71,\n\n52]»",
		"salary: \"«71\n\n52»\" stays",
		"Cut: {\"salary\": «[71,\n\n52»",
		`Cut: Row(salary='«71\n\n52»`,
		"salary = \"\"\"«71\n\n52»",
		"private_key: \"«Proc-Type: 4\n\nMIIE»",
	)
}

func TestLinesOfJSONStrings(t *testing.T) {
	checkSamples(t, newRedactor(t, redaction.Rules{Values: []string{"email"}}),
		"\"To\"\n\" «mar→<EMAIL_ADDRESS>»\"\n\"«a@example→»\"\n\"«.org→» now\"\n",
		"\"a\"\n\"b\"]",
		"f:{\"id\":1}\n0:\"«mar→<EMAIL_ADDRESS>»\"\ng:\"Hm \"\n0:\"«a@example.org→»\"\nd:{}\n",
	)
}

func TestLabelsOfBinaryTensors(t *testing.T) {
	const header = `{"inputs":[{"name":"ssn","datatype":"BYTES","parameters":{"binary_data_size":%d}},` +
		`{"name":"cc_num","datatype":"INT64","parameters":{"binary_data_size":8}}]}`
	card := string(binary.LittleEndian.AppendUint64(nil, 4111111111111111))
	redactor := newRedactor(t, redaction.Rules{Values: []string{"ssn", "card"}})
	got := redactRequest(redactor, fmt.Sprintf(header, 13)+"\x09\x00\x00\x00219099999"+card)
	if !strings.Contains(got, "\x08\x00\x00\x00<US_SSN>") || strings.Contains(got, card) {
		t.Errorf("got %q", got)
	}
}

func TestKeepStaysWithItsSource(t *testing.T) {
	const support, ada = "support@example.com", "«ada@example.com→<EMAIL_ADDRESS>»"
	team := redaction.Rules{
		Fields: []string{"owner"}, Values: []string{"email", "secret"}, Patterns: []string{`HOST=example\.com`},
		Keep: []string{support, "EMPTY"},
	}
	checkSamples(t, newRedactor(t, team),
		"Write to "+support+", not "+ada+" or «x"+support+"→<EMAIL_ADDRESS>» or «"+support+".evil.org→<EMAIL_ADDRESS>»",
		`{"owner":"«`+support+`»","api_key":"«EMPTY»","code":"api_key='EMPTY'","secret":"EMPTY","owner_secret":"«EMPTY»"}`,
	)
	email := []string{"email"}
	checkSamples(t, newRedactor(t, team, redaction.Rules{Values: email}), "«"+support+"→<EMAIL_ADDRESS>»")
	checkSamples(t, newRedactor(t, team, redaction.Rules{Patterns: []string{"A=support"}}), "«support→<A>»@example.com")
	checkSamples(t, newRedactor(t, team, redaction.Rules{Values: email, Keep: []string{support}}), support)
	checkSamples(t, newRedactor(t, redaction.Rules{Keep: []string{support}}, redaction.Rules{Values: email}),
		"«"+support+"→<EMAIL_ADDRESS>»")
}

func TestRecordsTheRulesThatChangeABody(t *testing.T) {
	redactor := newRedactor(t, redaction.Rules{
		Fields: []string{"salary", "pay"}, Values: []string{"email", "secret"}, Patterns: []string{`TICKET=T-\d`},
		Keep: []string{"support@example.com"},
	})
	for body, want := range map[string]string{
		`{"salary":null,"a":"my salary","b":"support@example.com","pay":"***","columns":["pay"]}`: "",
		`{"salary_pay":1}`:                        "pay salary",
		`{"a":"T-1 and pay: 1","api_key":"kkkk"}`: "TICKET credentials pay",
		`{"a":"secret=1","b":"a@example.com"}`:    "email secret",
	} {
		var changed []redaction.Rule
		redactRequest(redactor.Recording(&changed), body)
		var names []string
		for _, rule := range changed {
			names = append(names, rule.Name)
		}
		if slices.Sort(names); strings.Join(names, " ") != want {
			t.Errorf("%s: got %v, want %s", body, changed, want)
		}
	}
	if got := len(redactor.Rules()); got != 6 {
		t.Errorf("got %d rules, want 6", got)
	}
}

func TestLimitOfPatterns(t *testing.T) {
	repeats := func(name string, count int) redaction.Rules {
		return redaction.Rules{Patterns: []string{name + "=" + strings.Repeat("[a-z]{1000}", count)}}
	}
	for name, test := range map[string]struct {
		sources   []redaction.Rules
		isRefused bool
	}{
		"at the limit":    {[]redaction.Rules{repeats("A", 50), repeats("B", 50), repeats("A", 50)}, false},
		"in sum":          {[]redaction.Rules{repeats("A", 50), repeats("B", 51)}, true},
		"beyond a parser": {[]redaction.Rules{repeats("A", 4000)}, true},
		"Unicode classes": {[]redaction.Rules{{Patterns: []string{"A=" + strings.Repeat(`\pL`, 10_000)}}}, true},
	} {
		if _, err := redaction.New(labels, test.sources...); errors.Is(err, redaction.ErrPatternsTooLarge) != test.isRefused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestTapesAreCharged(t *testing.T) {
	body := payload.Body{Data: []byte(`{"a":[` + strings.Repeat(`"b",`, 1<<17) + `"c"],"password":"xxxx"}`)}
	for _, rules := range []redaction.Rules{{}, {Values: []string{"email"}}} {
		most := 0
		source := rewrite.Source{Decoder: payload.ForPath("/"), Body: body, Reserve: func(bytes int) bool {
			most = max(most, bytes)
			return true
		}}
		if _, err := newRedactor(t, rules).Body("/", source, 1<<20); err != nil || most < 12<<17 {
			t.Errorf("%v: reserved %d bytes, %v", rules, most, err)
		}
		source.Reserve = func(int) bool { return false }
		if _, err := newRedactor(t, rules).Body("/", source, 1<<20); !errors.Is(err, rewrite.ErrMemory) {
			t.Errorf("%v: got %v without memory", rules, err)
		}
	}
}

func TestValidateAgreesWithNew(t *testing.T) {
	labels := redaction.Labels{Fields: "fields", Values: "values", Patterns: "patterns", Keep: "keep"}
	valid := redaction.Rules{Fields: []string{"salary"}, Values: []string{"email"}, Patterns: []string{`ID=E\d+`}}
	if err := redaction.Validate(labels, valid, valid); err != nil {
		t.Errorf("Validate(%v) = %v", valid, err)
	}
	for _, invalid := range []redaction.Rules{
		{Fields: []string{""}},
		{Values: []string{"mail"}},
		{Keep: []string{""}},
		{Patterns: []string{`E\d+`}},
		{Patterns: []string{`ID=E\d+`, `ID=E\d+(`}},
		{Patterns: []string{`ID=\d*`}},
		{Patterns: []string{"ID=" + strings.Repeat(`\d{1000}`, 101)}},
	} {
		_, want := redaction.New(labels, valid, invalid)
		for range 2 { // The second result is remembered.
			if got := redaction.Validate(labels, valid, invalid); got == nil || got.Error() != fmt.Sprint(want) {
				t.Errorf("Validate(%v) = %v, want %v", invalid, got, want)
			}
		}
	}
}

func TestValidateParsesAPatternOnce(t *testing.T) {
	const names = 500
	pattern := "STAFF=ada"
	for i := range names {
		pattern += fmt.Sprintf("|%d lovelace", i)
	}
	allocations := testing.AllocsPerRun(5, func() {
		if err := redaction.Validate(redaction.Labels{}, redaction.Rules{Patterns: []string{pattern}}); err != nil {
			t.Fatal(err)
		}
	})
	if allocations >= names/10 {
		t.Errorf("validating %d names again takes %v allocations, as if they were parsed", names, allocations)
	}
}
