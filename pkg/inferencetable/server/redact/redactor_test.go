/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redact_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const (
	chatPath    = "/v1/chat/completions"
	predictPath = "/v1/models/m:predict"
	inferPath   = "/v2/models/m/infer"
)

var allRules = redact.Options{
	Names:    []string{"password", "pin", "card_number", "identity", "hash", "密码", "ssn"},
	Values:   []string{"email", "phone", "card", "iban", "ssn", "ip", "secret"},
	Patterns: []string{`TICKET=T-\d{6}`},
}

func newRedactor(t testing.TB, options redact.Options) *redact.Redactor {
	t.Helper()
	redactor, err := redact.New(options)
	if err != nil {
		t.Fatal(err)
	}
	return redactor
}

// change marks a range of a sample: «before→after», or «before» for one that becomes ***.
var change = regexp.MustCompile(`(?s)«(.*?)(→(.*?))?»`)

func splitSample(sample string) (before, after string) {
	after = change.ReplaceAllStringFunc(sample, func(marked string) string {
		if match := change.FindStringSubmatch(marked); match[2] != "" {
			return match[3]
		}
		return "***"
	})
	return change.ReplaceAllString(sample, "$1"), after
}

// setup is an exchange without its bodies.
type setup struct {
	options                         redact.Options
	path, contentType, featureNames string
}

func (s setup) redact(t testing.TB, request, response string) *table.Exchange {
	x := &table.Exchange{
		Method: "POST", Path: s.path, RequestType: s.contentType, ResponseType: s.contentType,
		Metadata: map[string]string{table.FeatureNamesAttribute: s.featureNames},
	}
	x.SetRequestBody([]byte(request))
	x.SetResponseBody([]byte(response))
	newRedactor(t, s.options).Redact(x)
	return x
}

func (s setup) checkRequests(t *testing.T, samples map[string]string) {
	t.Helper()
	for name, sample := range samples {
		before, want := splitSample(sample)
		x := s.redact(t, before, "")
		if got := string(x.RequestBody().Data); got != want || x.RequestRedacted != (want != before) {
			t.Errorf("%s: request_redacted is %t\n got %.400q\nwant %.400q", name, x.RequestRedacted, got, want)
		}
	}
}

func (s setup) checkResponses(t *testing.T, samples map[string]string) {
	t.Helper()
	for name, sample := range samples {
		before, want := splitSample(sample)
		x := s.redact(t, "", before)
		if got := string(x.ResponseBody().Data); got != want || x.Redacted != (want != before) || x.RequestRedacted {
			t.Errorf("%s: redacted is %t\n got %.400q\nwant %.400q", name, x.Redacted, got, want)
		}
	}
}

func TestNamedValues(t *testing.T) {
	samples := map[string]string{
		"nested field":    `{ "a":[{"password" : "«x»" , "b":1.0}],"c":"\u00e9"}`,
		"escaped name":    `{"p\u0061ssword":"«x»"}`,
		"repeated field":  `{"pin":"«x»","pin":"«y»"}`,
		"unrelated words": `{"passwordless":1,"opinion":2,"SPINNING":3,"pines":4,"shipping":1e999}`,
		"longer names":    `{"new_password":"«x»","cardPin":"«x»","user.password":"«x»"}`,
		"separators":      `{"cardNumber":"«x»","card-number":"«x»","Card Number":"«x»","CARDNUMBER":"«x»"}`,
		"prefixes":        `{"DBPassword":"«x»","PGPASSWORD":"«x»","dbpassword":"«x»","SIMPin":"«x»","PINCode":"«x»"}`,
		"plurals":         `{"PINs":"«x»","CARD_NUMBERS":"«x»","identities":"«x»","hashes":"«x»"}`,
		"Chinese":         `{"用户密码是":"«x»"}`,
		"path of names":   `{"card":{"number":"«x»","brand":"y"}}`,
		"every scalar":    `{"pin":{"a":[«1→"***"», «true→"***"»,null,"«x»",""],"b":«-2.5e3→"***"»}}`,
		"JSON in JSON":    `{"a":"{\"b\":\"{\\\"pin\\\":«1→\\\"***\\\"»}\"}"}`,
		"JSON lines":      "{\"pin\":\"«x»\"}\r\n\n{\"a\":1}\n{\"pin\":\"«y»\"}",
		"cut off":         `{"user":"x","password":«"ab→"***"»`,
		"Python's NaN":    `{"a":[NaN,-Infinity],"pin":«1→"***"»,"b":Infinity,"ssn":"«x»"}`,
		"byte order mark": "\uFEFF" + `{"pin":"«x»"}`,
		"key and value":   `{"a":[{"value":"«x»","key":"Password"},{"value":"y","key":"user"}]}`,

		"columns": `{"instances":[{"age":[41,52],"ssn":["«a»","«b»"]}]}`,
		"pandas":  `{"inputs":{"age":{"0":41},"ssn":{"0":"«a»"}}}`,
		"dataframe_split": `{"dataframe_split":{"data":[[41,«9→"***"»],[52,"«b»"]],"index":[0,1],` +
			`"columns":["age","ssn"]}}`,
		"Seldon":     `{"data":{"names":["ssn","age"],"tensor":{"shape":[2,2],"values":[«1→"***"»,2,«3→"***"»,4]}}}`,
		"ragged row": `{"columns":["age","ssn"],"rows":[[«1→"***"»,«2→"***"»,«3→"***"»]]}`,
		"header row": `[["age","ssn"],[41,"«x»"]]`,
		"no header":  `[["Please reset my password"],["Hello"]]`,
		"tensor": `{"inputs":[{"name":"age","shape":[1],"datatype":"FP32","data":[42]},` +
			`{"data":[[«7→"***"»]],"shape":[1,1],"datatype":"INT64","name":"ssn"}]}`,

		"form":               "user=x&password=«a%26b+c»&card%20number=«1»&pass%77ord=«2»&u%5Bpin%5D=«3»",
		"JSON in a form":     "a=%7B%22pin%22%3A«1→%22%2A%2A%2A%22»%7D&b=1",
		"CSV":                "age,\"Customer SSN\"\r\n41,«\"a,\"\"b\"»\r\n\r\n52,«c»\r\n",
		"CSV with semicolon": "ssn;age\n«1»;2",
		"multipart": "--b\r\nContent-Disposition: form-data; name=\"pin\"\r\n\r\n«1»\r\n" +
			"--b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"a.csv\"\r\n\r\nage,ssn\n1,«2»\r\n" +
			"--b\r\nContent-Disposition: form-data; name=\"g\"; filename=\"a.wav\"\r\n\r\n\x00pin=1\r\n--b--\r\n",
	}
	setup{options: allRules, path: predictPath}.checkRequests(t, samples)
	setup{options: allRules, path: "/predict"}.checkResponses(t, samples)
}

func TestValuesInText(t *testing.T) {
	const email = "«ada@mail.test→<EMAIL_ADDRESS>»"
	for _, sample := range []string{
		"Please draft a polite email about the password policy",
		"My password: «hunter2» and then the kettle",
		"PASSWORD=«hunter2!» user=Ada1",
		"The card number: «4000 1111 2222». Thanks",
		"identity: «Erika Beispiel», born in May",
		"X-Pin: «Basic dXNlcjpwdw==»\nHost: example.com",
		"Here is my password:\n«hunter2»",
		"https://example.com/?pin=«12&34»&lang=de and pass%77ord=«a%20b1»",
		"Server=db;Password=«a;b»;User=sa",
		`Run f({'pin': '«a b»', "hash": "«c\"d\\»", "ssn": «[1, [2]]», "a": 1})`,
		`{"pin":«1→"***"»,"a":2} is what I sent`,
		"**Password:** «x», **PIN**: «y»",
		"'pin' => '«x»'",
		"<user><Password>«x y»</Password> Hello </user> <pin>text<b>",
		"密码：«abc»，谢谢",
		"pin:",
		"Write to " + email + ", and charge «4111 1111 1111 1111→<CREDIT_CARD>» for «T-123456→<TICKET>».",
		"https://example.com/?to=«ada%40mail.test→<EMAIL_ADDRESS>»&a=1",
		"<p>«j&#252;rgen&#64;mail.test→<EMAIL_ADDRESS>»</p>",
		`It said "Card:\n«4111111111111111→<CREDIT_CARD>»"`,
		"password: «ada@mail.test»",
		`Data: {"text": "\u662f«4111111111111111→<CREDIT_CARD>»\u3002"}`,
		`Data: {"text": "\ud83d\udcde«+44 20 7946 0123→<PHONE_NUMBER>»"}`,
		`Data: {"text": "{\"a\": \"\\u201c«4111 1111 1111 1111→<CREDIT_CARD>»\\u201d\"}"}`,
		`Known: {'a': '«4111\xa01111\xa01111\xa01111→<CREDIT_CARD>»', 'b': '«j\xc3\xbc@mail.test→<EMAIL_ADDRESS>»'}`,
		`Data: {"\u5bc6\u7801": "«abc»"}`,
		`Open C:\users\xavier\u0041\x41.txt, and print('it\'s', b'\x00\xff')`,
		`Sign in as SHOP\«xab@mail.test→<EMAIL_ADDRESS>»`,
	} {
		before, want := splitSample(sample)
		quoted, _ := json.Marshal(before)
		x := setup{options: allRules, path: "/v1/completions"}.redact(t, `{"prompt":`+string(quoted)+`}`, "")
		if got := llmtext.Input(contents.Request(x.Decoder(), x.RequestBody())); got != want {
			t.Errorf("\n got %q\nwant %q", got, want)
		}
	}
}

func TestValuesInBodies(t *testing.T) {
	const email = "«ada@mail.test→<EMAIL_ADDRESS>»"
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	encoded := "«" + encode("To ada@mail.test") + "→" + encode("To <EMAIL_ADDRESS>") + "»"
	image := strings.Repeat("Ab1/", 100) + "4111111111111111/" + strings.Repeat("Ab1", 101)

	setup{options: allRules, path: predictPath}.checkRequests(t, map[string]string{
		"numbers":       `{"created":4111111111111111,"embedding":[0.4111111111111111,4111111111111111]}`,
		"escapes":       `{"a":"«\u0061da\u0040mail.test→<EMAIL_ADDRESS>»"}`,
		"repeated":      `[{"order":"4155552671"},{"phone":"«4155552671→<PHONE_NUMBER>»"},{"phone":"«4155552671→<PHONE_NUMBER>»"}]`,
		"label":         `{"phone":"«4155552671→<PHONE_NUMBER>»","client_ip":"«8.8.8.8→<IP_ADDRESS>»","order":"4155552671"}`,
		"key":           `{"` + email + `":0.9}`,
		"string":        `"` + email + `"`,
		"text":          "[INFO] Mail for " + email,
		"PEM":           "«-----BEGIN PRIVATE KEY-----\r\nAAAA\r\n-----END PRIVATE KEY-----→<SECRET>»",
		"b64":           `{"instances":[{"b64":"` + encoded + `"}]}`,
		"data URL":      `{"a":"See data:text/plain;base64,` + encoded + ` now"}`,
		"image":         `{"instances":[{"b64":"` + image + `"}]}`,
		"raw image":     "\x89PNG\r\n\x1a\n\x00pin=1",
		"form":          "text=To+«ada%40mail.test→%3CEMAIL_ADDRESS%3E»&a=1",
		"file name":     "--b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"" + email + "\"\r\n\r\n\x00\r\n--b--",
		"nothing, torn": `{"a":1,,}`,
	})
	setup{options: allRules, path: "/predict", contentType: "text/csv"}.checkRequests(t, map[string]string{
		"CSV": "1,\"To " + email + ", \"\"Ada\"\"\"\n2," + email,
	})
	setup{options: allRules, path: chatPath}.checkRequests(t, map[string]string{
		"parts": `{"messages":[{"role":"user","content":[{"text":"To «ada@ma→<EMAIL_ADDRESS>»"},{"text":"«il.test→» or pass"},` +
			`{"text":"word: «x», on line 1"},{"text":"«4111111111111111→<CREDIT_CARD>»"}]}]}`,
		"Gemini's turns": `{"contents":[{"role":"model","parts":[{"text":"The pin"}]},` +
			`{"role":"model","parts":[{"text":": «x»"}]}]}`,
	})
}

func TestValuesInListsOfPieces(t *testing.T) {
	const pieces = `["To"," «ada→<EMAIL_ADDRESS>»","«@ma→»","","«il.test→» now"]`
	setup{options: allRules, path: "/predictions"}.checkResponses(t, map[string]string{
		"pieces":    `{"output":` + pieces + `}`,
		"bare list": " \n" + pieces,
		"label":     `{"phone":["«4155552671→<PHONE_NUMBER>»"," «4155552672→<PHONE_NUMBER>»"]}`,
		"features":  `{"output":["4111","1111","1111","1111"]}`,
		"addresses": `{"output":["«ada@mail.test→<EMAIL_ADDRESS>»","bob"]}`,
	})
}

func TestFeatureNames(t *testing.T) {
	const mask = `«9→"***"»`
	s := setup{options: allRules, path: predictPath, featureNames: "age, ssn"}
	s.checkRequests(t, map[string]string{
		"matrix":        `{"instances":[[41,` + mask + `],[52,` + mask + `]],"parameters":{"a":[1,2]}}`,
		"one row":       `{"inputs":[41,` + mask + `]}`,
		"bare":          `[[41,` + mask + `]]`,
		"one list":      `{"id":1,"features":[41,` + mask + `]}`,
		"wrong count":   `{"instances":[[` + mask + `]]}`,
		"named columns": `{"instances":[{"age":[41,52],"income":[1,2]}]}`,
		"named split":   `{"dataframe_split":{"columns":["age","income"],"data":[[41,1]]}}`,
		"pandas' split": `{"dataframe_split":{"columns":[0,1],"index":[0,1],"data":[[41,` + mask + `],[5,` + mask + `]]}}`,
		"tensor":        `{"inputs":[{"name":"x","datatype":"FP32","shape":[2,2],"data":[1,` + mask + `,2,` + mask + `]}]}`,
		"a tensor each": `{"inputs":[{"name":"a","datatype":"FP32","shape":[2],"data":[1,2]},` +
			`{"name":"b","datatype":"FP32","shape":[2,1],"data":[` + mask + `,` + mask + `]}]}`,
		"a further tensor": `{"inputs":[{"name":"x","datatype":"FP32","shape":[1,2],"data":[1,` + mask + `]},` +
			`{"name":"b","datatype":"FP32","shape":[1,1],"data":[` + mask + `]}]}`,
		"named tensors": `{"inputs":[{"name":"ssn","datatype":"FP32","shape":[1],"data":[` + mask + `]},` +
			`{"name":"age","datatype":"FP32","shape":[1],"data":[1]}]}`,
		"binary tensors": `{"inputs":[{"name":"a","datatype":"BYTES","parameters":{"binary_data_size":5}},` +
			`{"name":"b","datatype":"BYTES","parameters":{"binary_data_size":«5→7»}}]}` +
			"\x01\x00\x00\x00a«\x01→\x03»\x00\x00\x00«9»",
		"CSV":         "41,«9»\n52,«9»\n",
		"pandas' CSV": "0,1\n41,«9»\n",
	})
	s.checkResponses(t, map[string]string{"outputs": `{"predictions":[[0.1,0.9]]}`})
}

func TestFeatureNamesInTheBody(t *testing.T) {
	const (
		names  = `"feature_names":["age","ssn"]`
		row    = `[41,«9→"***"»]`
		tensor = `"name":"x","datatype":"FP32","shape":[1,2],"data":` + row
		binary = `"name":"x","datatype":"BYTES","shape":[1,2],"parameters":{"binary_data_size":«10→12»`
		data   = "\x01\x00\x00\x00a«\x01→\x03»\x00\x00\x00«9»"
	)
	setup{options: allRules, path: inferPath}.checkRequests(t, map[string]string{
		"of the request":        `{"parameters":{` + names + `},"inputs":[{` + tensor + `}]}`,
		"of the tensor":         `{"inputs":[{` + tensor + `,"parameters":{` + names + `}}]}`,
		"beside the inputs":     `{` + names + `,"inputs":[{` + tensor + `}]}`,
		"one string":            `{"inputs":[{` + tensor + `}],"parameters":{"feature_names":"age,ssn"}}`,
		"instances":             `{"instances":[` + row + `],"parameters":{` + names + `}}`,
		"features":              `{` + names + `,"features":[` + row + `]}`,
		"binary, of the tensor": `{"inputs":[{` + binary + `,` + names + `}}]}` + data,
		"binary":                `{"parameters":{` + names + `},"inputs":[{` + binary + `}}]}` + data,
	})
}

func TestSecretsUnderTheUsualNames(t *testing.T) {
	setup{options: redact.Options{Values: []string{"secret"}}, path: "/generate"}.checkRequests(t, map[string]string{
		"environment": `{"inputs":"AWS_SECRET_ACCESS_KEY=«made/Up1»\nPGPASSWORD=«x»\nREGION=eu"}`,
		"fields":      `{"apiKey":"«x»","client_secret":"«x»","refreshToken":"«x»"}`,
		"no secrets":  `{"inputs":"Secretary: Ada. Next token: cat","parameters":{"max_new_tokens":5}}`,
	})
}

func TestStructureOfAProtocolStays(t *testing.T) {
	options := redact.Options{Names: []string{"name", "token", "password", "id", "type"}, Values: []string{"email"}}
	const tool = `{"name":"set_password","parameters":{"properties":{"password":{"type":"string"}}}}`
	setup{options: options, path: chatPath}.checkRequests(t, map[string]string{
		"chat": `{"max_tokens":5,"tools":[{"type":"function","function":` + tool + `}],"metadata":{"token":"«x»"},` +
			`"messages":[{"role":"assistant","tool_calls":[{"id":"1","type":"function",` +
			`"function":{"name":"f","arguments":"{\"name\":\"«Ada»\"}"}}]},{"role":"tool","tool_call_id":"1"}]}`,
		"tool's URL": `{"tools":[{"type":"mcp","server_url":"https://mcp.test/?token=«x»"}]}`,
		"docstring":  `{"tools":[{"description":"Args:\n  name: Such as name: «a@mail.test→<EMAIL_ADDRESS>»"}]}`,
		"Anthropic":  `{"messages":[{"content":[{"type":"tool_use","id":"1","name":"f","input":{"name":"«Ada»"}}]}]}`,
		"Responses":  `{"input":[{"type":"function_call","call_id":"1","name":"f"}],"max_output_tokens":5}`,
		"Gemini":     `{"contents":[{"parts":[{"functionCall":{"name":"f","args":{"name":"«Ada»"}}}]}]}`,
	})
	setup{options: options, path: chatPath}.checkResponses(t, map[string]string{
		"usage":             `{"id":"c","usage":{"prompt_tokens":7,"prompt_tokens_details":{"cached_tokens":1}}}`,
		"Moonshot and Groq": `{"choices":[{"usage":{"total_tokens":7}}],"x_groq":{"usage":{"total_tokens":7}}}`,
		"Cohere":            `{"meta":{"tokens":{"input_tokens":7},"billed_units":{"input_tokens":7}}}`,
	})
	setup{options: options, path: "/mcp"}.checkRequests(t, map[string]string{
		"MCP": `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"f","arguments":{"name":"«Ada»"}}}`,
	})
	setup{options: options, path: inferPath}.checkResponses(t, map[string]string{
		"tensors": `{"model_name":"m","outputs":[{"name":"name","datatype":"BYTES","shape":[1],"data":["«Ada»"]}]}`,
	})
	setup{options: options, path: predictPath}.checkResponses(t, map[string]string{
		"records": `{"outputs":[{"name":"«Ada»"}]}`,
	})
}

func TestTokensAreNeverStored(t *testing.T) {
	const ids = "«[1,2]→null»"
	options := redact.Options{Values: []string{"ip"}}
	for _, path := range []string{chatPath, "/tokenize", "/invocations/x", ""} {
		setup{options: options, path: path}.checkResponses(t, map[string]string{
			"vLLM":      `{"count":2,"tokens":` + ids + `,"token_strs":«["a"]→null»,"prompt_token_ids":` + ids + `}`,
			"OpenAI":    `{"choices":[{"message":{"content":"a"},"logprobs":«{"content":[]}→null»,"token_ids":` + ids + `}]}`,
			"SGLang":    `{"text":"a","output_ids":` + ids + `,"meta_info":{"input_token_logprobs":` + ids + `}}`,
			"Gemini":    `{"candidates":[{"avgLogprobs":-0.1,"logprobsResult":«{"a":1}→null»}]}`,
			"llama.cpp": `{"content":"a","completion_probabilities":«[{"token":"a"}]→null»}`,
			"TGI":       `[«{"id":1,"text":"a","start":0,"stop":1}→null»]`,
			"TGI stream": `data:{"token":{"id":«1→null»,"text":"a","logprob":«-0.1→null»,"special":false}}` +
				"\n\n",
			"Responses": `data: {"type":"response.output_text.delta","delta":"a","logprobs":«[{"token":"a"}]→null»}` + "\n",
			"counts":    `{"usage":{"total_tokens":2},"tokens":2,"logprobs":[]}`,
		})
	}
	setup{options: options, path: "/api/generate"}.checkRequests(t, map[string]string{
		"Ollama":     `{"prompt":"a","context":` + ids + `}`,
		"completion": `{"prompt":«[[1,2]]→null»}`,
		"embedding":  `{"input":` + ids + `}`,
		"settings":   `{"logprobs":true,"top_logprobs":5,"stop_token_ids":[2],"input":["a"]}`,
	})
	setup{options: options, path: "/pooling"}.checkRequests(t, map[string]string{
		"unknown path": `{"input":«[[1,2]]→null»,"model":"m"}`,
		"features":     `{"input":[1,2.5],"model":"m"}`,
	})
	setup{options: options, path: inferPath}.checkRequests(t, map[string]string{
		"tensors": `{"inputs":[{"name":"input_ids","datatype":"INT32","shape":[1],"data":[«7→"***"»]},` +
			`{"name":"max_tokens","datatype":"INT32","shape":[1],"data":[7]}]}`,
		"features": `{"input":[1,2],"context":[1,2]}`,
	})
	setup{path: chatPath}.checkResponses(t, map[string]string{"without redaction": `{"tokens":[1,2]}`})
}

func TestOtherFormsOfARedactedOutput(t *testing.T) {
	for _, path := range []string{"/v1/audio/transcriptions", "/asr", ""} {
		setup{options: allRules, path: path}.checkResponses(t, map[string]string{
			"redacted": `{"text":"pin: «1»","words":«[{"word":"pin:"},{"word":"1"}]→null»}`,
			"clean":    `{"text":"Hi","segments":[{"text":"Hi","tokens":«[1]→null»}]}`,
		})
	}
}

func TestStreams(t *testing.T) {
	events := func(frame string, pieces ...string) string {
		var stream strings.Builder
		for _, piece := range pieces {
			fmt.Fprintf(&stream, frame, piece)
		}
		return stream.String()
	}
	const chunk = `data: {"id":"c1","choices":[{"index":0,"delta":{"content":"%s"}}]}` + "\n\n"
	const otherChoice = `data: {"id":"c1","choices":[{"index":1,"delta":{"content":"Hi "}}]}` + "\n\n"
	const call = `data: {"choices":[{"delta":{"tool_calls":[{"index":0,"function":{"arguments":"%s"}}]}}]}` + "\n\n"
	pieces := []string{"To «ada→<EMAIL_ADDRESS>»", "«@mail→»", "«.test→», pass", "word: «a»", "«b→» and so on"}

	setup{options: allRules, path: chatPath}.checkResponses(t, map[string]string{
		"chat":        events(chunk, pieces...) + "data: [DONE]\n\n",
		"two choices": events(chunk+otherChoice, pieces...),
		"arguments":   events(call, `{\"p`, `in\": {`, `\"a\":«1→\"***\"»`, `«2→»},\"b\":2}`),
		"cut off":     events(chunk, "pin: ") + `data: {"choices":[{"index":0,"delta":{"content":«"12→"***"»`,
		"Ollama":      events(`{"message":{"content":"%s"},"done":false}`+"\n", pieces...),
		"Gemini":      "[" + events(`{"candidates":[{"content":{"parts":[{"text":"%s"}]}}]},`, pieces...) + "{}]",
		"Responses": events(`event: d`+"\n"+`data: {"output_index":0,"delta":"%s"}`+"\n\n"+
			`data: {"output_index":1,"delta":"a"}`+"\n\n", pieces...),
	})
	setup{options: allRules, path: predictPath}.checkResponses(t, map[string]string{
		"plain text": events("data: %s\r\n\r\n", pieces...),
		"an error":   events("data: %s\n\n", pieces...) + `data: {"error": "out of memory"}` + "\n\n",
		"cumulative": events(`data: {"text":"%s"}`+"\n\n", "To", "To «4111 1111→<CREDIT_CARD>»",
			"To «4111 1111 1111 1111→<CREDIT_CARD>»."),
		"records": events(`{"a":"%s"}`+"\n", "«4111111111111111→<CREDIT_CARD>»", "«5500005555555559→<CREDIT_CARD>»"),
		"clean":   events("data: %s\n\n", "Hel", "lo") + ": ping\n\n",
	})
}

func TestGRPCStreamThatSplitsACharacter(t *testing.T) {
	stream := func(pieces ...string) string {
		var body []byte
		for _, piece := range pieces {
			size := byte(len(piece))
			// This is a ModelInferResponse with one BYTES output and its raw contents, after the prefix of gRPC.
			body = append(body, 0, 0, 0, 0, size+15, 0x2a, 7, 0x12, 5, 'B', 'Y', 'T', 'E', 'S', 0x32, size+4, size, 0, 0, 0)
			body = append(body, piece...)
		}
		return string(body)
	}
	s := setup{options: allRules, path: "/inference.GRPCInferenceService/ModelStreamInfer"}
	got := s.redact(t, "", stream("J\xc3", "\xbcrgen has ada@ma", "il.test")).ResponseBody().Data
	if want := stream("J\xc3", "\xbcrgen has <EMAIL_ADDRESS>", ""); string(got) != want {
		t.Errorf("\n got %q\nwant %q", got, want)
	}
}

func TestBodiesThatCannotBeReadAreOmitted(t *testing.T) {
	deep := strings.Repeat("[", 100)
	for name, body := range map[string]string{
		"malformed JSON":  `{"inputs":[{"name":"ssn","data":[1]},]}`,
		"with a value":    `{"a":"ada@mail.test",}`,
		"with tokens":     `{"token_ids":[1],}`,
		"too deep":        deep + `{"name":"ssn","data":1}` + strings.Repeat("]", 100),
		"UTF-16":          "{\x00\"\x00p\x00i\x00n\x00",
		"unknown binary":  "\x1f\x8b\x00\xff",
		"tensor cut off":  `{"inputs":[{"name":"a","datatype":"FP32","parameters":{"binary_data_size":8}}]}` + "\x00\x00",
		"data, no tensor": `{"parameters":{"binary_data_size":8}}` + "\x00\x00",
	} {
		x := setup{options: allRules, path: inferPath}.redact(t, body, body)
		isOmitted := x.RequestOmitted == table.OmittedRedaction && x.ResponseOmitted == table.OmittedRedaction
		if !isOmitted || len(x.RequestBody().Data)+len(x.ResponseBody().Data) > 0 || !x.RequestRedacted {
			t.Errorf("%s: got %+v", name, x)
		}
	}
}

func TestUserStaysKnown(t *testing.T) {
	const request = `{"user":"ada@mail.test","messages":[{"role":"user","content":"My password: x"}]}`
	for name, want := range map[string]string{"password": "ada@mail.test", "user": ""} {
		options := redact.Options{Names: []string{name}, Values: []string{"email"}}
		x := setup{options: options, path: chatPath}.redact(t, request, "")
		if decode.Bodies(x); x.UserID != want || strings.Contains(x.Request, "ada@") {
			t.Errorf("--redact %s: got user_id %q and request %s", name, x.UserID, x.Request)
		}
	}
}

func TestPath(t *testing.T) {
	for _, sample := range []string{"/users/«ada%40mail.test→<EMAIL_ADDRESS>»/predict", "/v1/models/pin:predict"} {
		before, want := splitSample(sample)
		x := setup{options: allRules, path: before}.redact(t, "", "")
		if x.Path != want || x.RequestRedacted != (want != before) {
			t.Errorf("got %s and request_redacted %t, want %s", x.Path, x.RequestRedacted, want)
		}
	}
}

func TestQueryWithPlusForSpace(t *testing.T) {
	for query, want := range map[string]string{
		"q=4111+1111+1111+1111": "", "q=my+pin%3A+1": "", "to=+14155552671": "", "q=a+b": "q=a+b",
	} {
		x := &table.Exchange{Path: "/predict", Query: query}
		if newRedactor(t, allRules).Redact(x); x.Query != want {
			t.Errorf("%s: got %q, want %q", query, x.Query, want)
		}
	}
}

// nestedJSON returns JSON in a string, in JSON in a string, and so on.
func nestedJSON(inner string, levels int) string {
	for range levels {
		quoted, _ := json.Marshal(inner)
		inner = `{"a":` + string(quoted) + `}`
	}
	return inner
}

func TestJSONInStringsAtAnyDepth(t *testing.T) {
	for levels := range 8 {
		before, want := splitSample(nestedJSON(`{"pin":"«x\"y»","b":"kept"}`, levels))
		if x := (setup{options: allRules, path: predictPath}).redact(t, before, ""); x.Request != want {
			t.Errorf("%d levels:\n got %s\nwant %s", levels, x.Request, want)
		}
	}
}

func TestMemoryFollowsTheBody(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no concurrency for the race detector")
	}
	const factor = 20
	s := setup{options: redact.Options{Names: []string{"pin"}}, path: "/predict"}
	// Each level escapes only the few quotes and backslashes of the one before.
	body := strings.Repeat("x ", 1<<17)
	for range 100 {
		body = `["` + strings.NewReplacer(`\`, `\u005c`, `"`, `\u0022`).Replace(body) + `"]`
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	s.redact(t, body, "")
	runtime.ReadMemStats(&after)
	if allocated := int(after.TotalAlloc - before.TotalAlloc); allocated > factor*len(body) {
		t.Errorf("JSON in strings allocated %d times the body", allocated/len(body))
	}

	if x := s.redact(t, strings.Repeat("pin=1 ", 1<<18), ""); x.RequestOmitted != table.OmittedRedaction {
		t.Errorf("a body that has only values to replace was not omitted: it has %d bytes", len(x.Request))
	}
}

func TestTextFullOfValuesIsReplacedWhole(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no concurrency for the race detector")
	}
	s := setup{options: allRules, path: "/predict"}
	for value, want := range map[string]string{"a@mail.test ": "<EMAIL_ADDRESS>", "T-123456 ": "<TICKET>"} {
		if x := s.redact(t, strings.Repeat(value, 1<<17+1), ""); x.Request != want {
			t.Errorf("got %.40q, want %s", x.Request, want)
		}
	}
}

// TestLongName would take hours if the name were read again for each value.
func TestLongName(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no concurrency for the race detector")
	}
	var fields strings.Builder
	for i := range 20_000 {
		fmt.Fprintf(&fields, `"k%d":1,`, i)
	}
	sample := `{"` + strings.Repeat("p", 1<<19) + `_card":{` + fields.String() + `"number":"«x»"}}`
	setup{options: allRules, path: predictPath}.checkRequests(t, map[string]string{"long name": sample})
}

func FuzzRedact(f *testing.F) {
	for _, seed := range []string{
		`{"pin":[1,{"a":"ada@mail.test"}],"columns":["ssn"],"data":[[1]]}`, "data: {\"a\":\"pin: \"}\n\ndata: {\"a\":\"1",
		"a,ssn\n1,\"2\"", "pin=1&a=%40", `{"messages":[{"content":[{"text":"pin"},{"text":":1"}]}]}`,
		`{"inputs":[{"name":"a","datatype":"BYTES","parameters":{"binary_data_size":5}}]}` + "\x01\x00\x00\x00a",
		"\x00\x00\x00\x00\x07\x2a\x05\x0a\x03pin", "--b\r\nContent-Disposition: form-data; name=\"pin\"\r\n\r\n1",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, body string) {
		for _, path := range []string{chatPath, inferPath, "/inference.GRPCInferenceService/ModelStreamInfer"} {
			x := setup{options: allRules, path: path, featureNames: "a,ssn"}.redact(t, body, body)
			wasJSON := json.Valid([]byte(body)) && strings.HasPrefix(body, "{")
			for _, stored := range []payload.Body{x.RequestBody(), x.ResponseBody()} {
				if wasJSON && len(stored.Data) > 0 && !json.Valid(stored.Data) {
					t.Errorf("%s became %s", body, stored.Data)
				}
			}
		}
	})
}

func TestMatchInAnUnknownStreamOmitsTheResponse(t *testing.T) {
	unknown := setup{options: allRules, path: "/stream_events"}
	for name, stream := range map[string]string{
		"events":          "data: {\"a\":\"ada@exa\"}\n\ndata: {\"a\":\"mple.com\"}\n\n",
		"JSON lines":      "{\"a\":\"ada\"}\n{\"b\":\"ada@example.com\"}\n",
		"list in a frame": "{}\n" + `{"output":["To"," ada","@ma","il.test now"]}`,
		"name in text":    "{\"a\":\"password:\"}\n{\"a\":\" x\"}\n",
	} {
		if x := unknown.redact(t, "", stream); x.ResponseOmitted != table.OmittedRedaction {
			t.Errorf("%s: got %q, want no body", name, x.ResponseBody().Data)
		}
	}

	const address = "«ada@example.com→<EMAIL_ADDRESS>»"
	unknown.checkRequests(t, map[string]string{"JSON lines": "{}\n" + `{"a":"` + address + `"}`})
	unknown.checkResponses(t, map[string]string{
		"no match":    "data: {\"a\":\"Hello\"}\n\n",
		"named field": "data: {\"a\":\"Hello\",\"pin\":\"«1»\"}\n\n",
		"no stream":   `[{"a":"Hello"},{"a":"` + address + `"}]`,
		"no JSON":     "data: " + address + "\n\n",
		"known shape": `data: {"object":"chat.completion.chunk","choices":[{"delta":{"content":"` + address + "\"}}]}\n\n",
	})
}

func TestProtobufIsOmittedUnderEachContentType(t *testing.T) {
	for subtype, want := range map[string]bool{
		"proto": true, "X-Protobuf; messageType=a.Json": true, "vnd.google.protobuf": true, "connect+proto": true,
		"grpc-web": true, "x-protobuffer": true,
		"protobuf+json": false, "grpc+JSON": false, "xml; schema=a.proto": false, "vnd.protocol+xml": false,
	} {
		x := setup{options: allRules, path: "/m.M/Run", contentType: "application/" + subtype}.redact(t, "\n\x04fine", "")
		if got := x.RequestOmitted == table.OmittedRedaction; got != want {
			t.Errorf("%s: omitted is %t, want %t", subtype, got, want)
		}
	}
}

func TestKeysAreMaskedAtAnyDepth(t *testing.T) {
	samples := map[string]string{
		"suffixes":    `{"a":[{"b":{"openai_api_key":"«xxxx»"}},{"secret_key":"«xxxx»"},{"db_connection_string":"«xxxx»"}]}`,
		"letter case": `{"a":{"HF_Access_TOKEN":"«xxxx»"}}`,
		"escape":      `{"a":{"api\u005fkey":"«xxxx»"}}`,
		"header":      `{"sources":[{"Headers":{"AUTHORIZATION":"«xxxx»","Accept":"y"}}]}`,
		"parameters":  `{"parameters":{"api_key":"«xxxx»"},"tools":[{"search":{"api_key":"«xxxx»"}}]}`,
		"stream":      "data: {\"a\":{\"api_key\":\"«xxxx»\"}}\n\n",
		"event list":  "event: messages\ndata: [{\"a\":\"y\"},{\"api_key\":\"«xxxx»\"}]\n\ndata: [DONE]\n\n",
		"cut off":     `{"a":{"api_key":«"ab→"***"»`,
		"form":        "--b\r\nContent-Disposition: form-data; name=\"My_Api_Key\"\r\n\r\n«xxxx»\r\n--b--\r\n",

		"other names":  `{"a":{"api_key_id":"y","access_tokens":"y","Authorization":"granted","b":"api_key"}}`,
		"other values": `{"a":{"has_api_key":true,"access_token":7,"secret_key":"","api_key":{"type":"string"}}}`,
		"schemas": `{"tools":[{"function":{"parameters":{"examples":[{"api_key":"yyyy"}]}}},` +
			`{"input_schema":{"properties":{"a":{"default":{"api_key":"yyyy"}}}}}]}`,
	}
	setup{path: "/invoke"}.checkRequests(t, samples)
	setup{path: "/invoke"}.checkResponses(t, samples)
}

func TestOnlyRoutesForCredentialsLoseTheirBodies(t *testing.T) {
	for path, want := range map[string]bool{
		"/v1/vaults/v/credentials":                 true,
		"/team/openai/v1/vaults/v/credentials/c":   true,
		"/openai/realtime/client_secrets/":         true,
		"/v1/realtime/translations/client_secrets": true,
		"/credentials/classify":                    false,
		"/verify/credentials":                      false,
		"/scan/client_secrets":                     false,
		"/vaults/v/credentials/../../../predict":   false,
	} {
		x := setup{path: path}.redact(t, "{}", "{}")
		if got := x.RequestOmitted == table.OmittedRedaction; got != want || x.ResponseOmitted != x.RequestOmitted {
			t.Errorf("%s: got the reasons %q and %q", path, x.RequestOmitted, x.ResponseOmitted)
		}
	}
	setup{path: "/credentials"}.checkRequests(t, map[string]string{
		"LiteLLM": `{"credential_name":"a","credential_values":«{"aws_session_token":"x"}→"***"»}`,
	})
}
