/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
)

func newRedactor(t testing.TB, sources ...redaction.Rules) *redaction.Redactor {
	t.Helper()
	redactor, err := redaction.New(labels, sources...)
	if err != nil {
		t.Fatal(err)
	}
	return redactor
}

// redactRequest returns what is left of a request, or "omitted".
func redactRequest(redactor *redaction.Redactor, data string) string {
	source := rewrite.Source{Decoder: payload.ForPath("/x"), Body: payload.Body{Data: []byte(data)}, IsRequest: true}
	body, err := redactor.Body("/x", source, 1<<20)
	if err != nil {
		return "omitted"
	}
	return string(body.Data)
}

func quote(text string) string {
	quoted, _ := json.Marshal(text)
	return string(quoted)
}

func message(text string) string {
	return `{"messages":[{"role":"tool","content":` + quote(text) + `}]}`
}

// record has the names and the values of its fields.
type record struct {
	names, values []string
	// hasNumbers makes JSON write the values that consist of digits as numbers.
	hasNumbers bool
}

// join writes each field by a format in which N and V stand for its name and its value, and Q for the value in JSON.
func (r record) join(format, separator string) string {
	parts := make([]string, len(r.names))
	for i, name := range r.names {
		value := quote(r.values[i])
		if r.hasNumbers && strings.Trim(r.values[i], "0123456789") == "" {
			value = r.values[i]
		}
		parts[i] = strings.NewReplacer("N", name, "V", r.values[i], "Q", value, "U", url.QueryEscape(r.values[i])).
			Replace(format)
	}
	return strings.Join(parts, separator)
}

func (r record) table(format string) string {
	return fmt.Sprintf(format, r.join(`"N"`, ","), r.join("Q", ","))
}

var containers = map[string]func(r record) string{
	"object":  func(r record) string { return "{" + r.join(`"N":Q`, ",") + "}" },
	"records": func(r record) string { return `{"dataframe_records":[{` + r.join(`"N": Q`, ", ") + "}]}" },
	"lists":   func(r record) string { return "{" + r.join(`"N":[Q]`, ",") + "}" },
	"split":   func(r record) string { return r.table(`{"columns":[%s],"data":[[%s]]}`) },
	"fields":  func(r record) string { return r.table(`{"fields":[%s],"values":[[%s]]}`) },
	"results": func(r record) string { return r.table(`{"results":[[%[2]s]],"column_names":[%[1]s]}`) },
	"matrix":  func(r record) string { return r.table(`[[%s],[%s]]`) },
	"pairs":   func(r record) string { return "[" + r.join(`{"key":"N","value":Q}`, ",") + "]" },
	"schema": func(r record) string {
		return `{"columns":[` + r.join(`{"name":"N"}`, ",") + `],"rows":[[` + r.join("Q", ",") + "]]}"
	},
	"tensors": func(r record) string {
		return `{"inputs":[` + r.join(`{"name":"N","shape":[1],"datatype":"x","data":[Q]}`, ",") + "]}"
	},
	"csv":       func(r record) string { return r.join("N", ",") + "\n" + r.join("V", ",") + "\n" },
	"excel":     func(r record) string { return "Staff\r\n" + r.join(`"N"`, ";") + "\r\n" + r.join(`"V"`, ";") },
	"tabs":      func(r record) string { return r.join("N", "\t") + "\n" + r.join("V", "\t") + "\n" },
	"form":      func(r record) string { return r.join("N=U", "&") },
	"yaml":      func(r record) string { return r.join("N: V\n", "") },
	"python":    func(r record) string { return "Row(" + r.join("N='V'", ", ") + ")" },
	"sqlclient": func(r record) string { return " " + r.join("N", " | ") + "\n---+---\n " + r.join("V", " | ") },
	"markdown": func(r record) string {
		return "| " + r.join("N", " | ") + " |\n|" + r.join("---", "|") + "|\n| " + r.join("V", " | ") + " |\n"
	},
}

var nestings = map[string]func(string) string{
	"body":   func(text string) string { return text },
	"string": message,
	"twice":  func(text string) string { return message(`{"result":` + quote(text) + `}`) },
	"prose":  func(text string) string { return message("Here it is, as you asked:\n" + text + "\n\nThanks, Ada") },
	"fenced": func(text string) string { return message("Here it is:\n```\n" + text + "\n```") },
	"event":  func(text string) string { return "data: " + message(text) + "\n\n" },
	"base64": func(text string) string {
		return message("data:text/plain;base64," + base64.StdEncoding.EncodeToString([]byte(text)))
	},
	"upload": func(text string) string {
		return "--b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"f\"\r\n\r\n" + text + "\r\n--b--\r\n"
	},
}

// placement is a sensitive field in one container and nesting.
type placement struct {
	field              sensitiveField
	container, nesting string
	// isJSON is true if the container is JSON, and isNumber if that has the value as a number.
	isJSON, isNumber bool
}

func (p placement) isDefault() bool { return len(p.field.rules.Fields)+len(p.field.rules.Values) == 0 }

// exceptions are the places in which a value stays. The manual has each of them as a row of a table.
var exceptions = map[string]func(p placement) bool{
	"A phone number or an SSN that is a JSON number": func(p placement) bool {
		return p.isNumber && (p.field.name == "ssn" || p.field.name == "phone")
	},
	"A credential in a tensor": func(p placement) bool {
		return p.isDefault() && p.container == "tensors"
	},
	"A credential in prose, code or base64": func(p placement) bool {
		isCode := p.container == "yaml" || p.container == "python"
		return p.isDefault() && (isCode || slices.Contains([]string{"prose", "fenced", "base64"}, p.nesting))
	},
	"A credential in a table or a form inside a string": func(p placement) bool {
		return p.isDefault() && !p.isJSON && p.nesting != "body" && p.nesting != "upload"
	},
}

type sensitiveField struct {
	name, value string
	rules       redaction.Rules
}

var sensitiveFields = []sensitiveField{
	{"salary", "7135791", redaction.Rules{Fields: []string{"salary"}}},
	{"ssn", "219099999", redaction.Rules{Values: []string{"ssn"}}},
	{"phone", "4155550132", redaction.Rules{Values: []string{"phone"}}},
	{"cc_num", "675964982648", redaction.Rules{Values: []string{"card"}}},
	{"paid_with", "4111 1111 1111 1111", redaction.Rules{Values: []string{"card"}}},
	{"contact", "mara@example.com", redaction.Rules{Values: []string{"email"}}},
	{"db_password", "made-up-93", redaction.Rules{Values: []string{"secret"}}},
	{"password", "made-up-93", redaction.Rules{}},
}

var encodedFile = regexp.MustCompile(`base64,([^"]*)`)

// TestSameVerdictInEveryContainer puts random records into each container, and that into each nesting. The sensitive
// value must go, unless an exception says that it stays. Its neighbours must stay.
func TestSameVerdictInEveryContainer(t *testing.T) {
	random := rand.New(rand.NewPCG(178, 1))
	neighbours := [][2]string{{"city", "Utrecht"}, {"age", "413"}, {"plan", "gold"}, {"joined", "2026-03-04"}}
	for _, field := range slices.Repeat(sensitiveFields, 4) {
		random.Shuffle(len(neighbours), func(i, j int) { neighbours[i], neighbours[j] = neighbours[j], neighbours[i] })
		others := neighbours[:1+random.IntN(len(neighbours))]
		r := record{hasNumbers: random.IntN(2) == 0}
		for _, pair := range slices.Insert(slices.Clone(others), random.IntN(len(others)+1), [2]string{field.name, field.value}) {
			r.names, r.values = append(r.names, pair[0]), append(r.values, pair[1])
		}

		redactor := newRedactor(t, field.rules)
		for container, write := range containers {
			for nesting, nest := range nestings {
				text := write(r)
				p := placement{field: field, container: container, nesting: nesting, isJSON: json.Valid([]byte(text))}
				p.isNumber = p.isJSON && !strings.Contains(text, quote(field.value))
				if p.isNumber && (nesting == "prose" || nesting == "fenced") && field.name != "cc_num" && field.name != "salary" {
					continue // Prose has no types, so the words before such a number decide.
				}
				got := redactRequest(redactor, nest(text))
				if match := encodedFile.FindStringSubmatch(got); match != nil {
					decoded, _ := base64.StdEncoding.DecodeString(match[1])
					got = string(decoded)
				}

				isExcepted := slices.ContainsFunc(slices.Collect(maps.Values(exceptions)), func(applies func(placement) bool) bool {
					return applies(p)
				})
				stays := strings.Contains(got, field.value) || strings.Contains(got, url.QueryEscape(field.value))
				if stays != isExcepted {
					t.Errorf("%s in %s/%s: the value stays: %t, want %t\n%q", field.name, container, nesting, stays, isExcepted, got)
				}
				for _, neighbour := range others {
					if !strings.Contains(got, neighbour[1]) {
						t.Errorf("%s in %s/%s: %s is lost\n%q", field.name, container, nesting, neighbour[0], got)
					}
				}
			}
		}
	}
}

func TestManualListsEveryException(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/table/reference/redaction.md")
	if err != nil {
		t.Fatal(err)
	}
	for exception := range exceptions {
		if !strings.Contains(string(manual), "\n| "+exception+" |") {
			t.Errorf("docs/table/reference/redaction.md has no row %q", exception)
		}
	}
}
