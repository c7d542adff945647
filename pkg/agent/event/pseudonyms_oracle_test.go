/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// modelledCall is an exchange of which the test knows each byte, before and after the rule [userid, sessionid].
type modelledCall struct {
	randomCall
	key *pseudonym.Key
	// ids are the values that the rule names.
	ids      []string
	isMasked bool
	// attributes are those that come from the request's metadata, after the rule.
	attributes map[string]string
}

// modelledJSON is a piece of JSON before and after the rule.
type modelledJSON struct {
	clear, want string
}

func unchanged(text string) modelledJSON {
	return modelledJSON{text, text}
}

func (c *modelledCall) replacement(id string) string {
	if c.key == nil {
		return "***"
	}
	return c.key.Pseudonym(id)
}

func (c *modelledCall) newID() string {
	id := c.pick("", "u-", "Zoë ", `CORP\`) + strconv.Itoa(1+c.IntN(99)) + clearMark + c.pick("", "@Example.com")
	c.ids = append(c.ids, id)
	return id
}

func (c *modelledCall) field(name, id string) modelledJSON {
	return modelledJSON{fmt.Sprintf("%q:%q", name, id), fmt.Sprintf("%q:%q", name, c.replacement(id))}
}

// namedFields returns some of the named fields, with an ID, an object or a list.
func (c *modelledCall) namedFields(names ...string) (fields []modelledJSON) {
	for _, name := range names {
		switch n := c.IntN(20); {
		case n == 0:
			c.isMasked = true
			value := fmt.Sprintf(c.pick(`{"name":%q,"role":"user"}`, `[%q]`, `{%q:[1]}`), clearMark)
			fields = append(fields, modelledJSON{fmt.Sprintf("%q:%s", name, value), fmt.Sprintf(`%q:"***"`, name)})
		case n < 8:
			fields = append(fields, c.field(name, c.newID()))
		}
	}
	return fields
}

func (c *modelledCall) join(prefix string, fields ...modelledJSON) modelledJSON {
	c.Shuffle(len(fields), func(i, j int) { fields[i], fields[j] = fields[j], fields[i] })
	var clear, want []string
	for _, field := range fields {
		clear, want = append(clear, field.clear), append(want, field.want)
	}
	return modelledJSON{prefix + "{" + strings.Join(clear, ", ") + "}", prefix + "{" + strings.Join(want, ", ") + "}"}
}

// sharedFields returns the fields of a request that its response repeats.
func (c *modelledCall) sharedFields() []modelledJSON {
	fields := c.namedFields("user", "safety_identifier", "prompt_cache_key")
	metadata := append(c.namedFields("user_id", "session_id"), unchanged(`"feature":"search"`), unchanged(`"a":{"user":"b"}`))
	c.attributes = map[string]string{"feature": "search"}
	if len(c.ids) > 0 && c.IntN(2) == 0 {
		id := c.pick(c.ids...)
		if strings.Contains(id, "@") {
			id = c.pick(id, strings.ToUpper(id))
		}
		metadata = append(metadata, c.field("trace", id))
		c.attributes["trace"] = strings.Trim(c.replacement(id), "*")
	}
	return append(fields, c.join(`"metadata":`, metadata...), unchanged(`"model":"m"`))
}

// quotation returns an ID, or eight of its characters, as an error may write them.
func (c *modelledCall) quotation() string {
	id := []rune(c.pick(c.ids...))
	start := c.IntN(len(id) - 7)
	text := c.pick(string(id), string(id[start:start+8]))
	text = c.pick(text, strings.ToUpper(text), strings.ToLower(text))
	return c.pick(text, url.QueryEscape(text), strconv.QuoteToASCII(text), strconv.Quote(strconv.Quote(text)))
}

// What the rule names never leaves in the clear, and nothing else changes. That also holds for events that were built
// before the rule, except that their errors are omitted.
func TestPseudonymsChangeExactlyWhatTheyName(t *testing.T) {
	random, seen := rand.New(rand.NewPCG(2, 91)), map[string]int{}
	for range 1000 {
		c := &modelledCall{key: []*pseudonym.Key{testKey, testKey, nil}[random.IntN(3)]}
		c.randomCall = randomCall{Rand: random, target: "/v1/responses", header: http.Header{}}
		if c.IntN(2) == 0 {
			c.header.Set("X-Talk", c.newID())
		}
		shared := c.sharedFields()
		request := c.join("", append(slices.Clone(shared), unchanged(`"input":"Is {\"user\": 1} valid?"`))...)
		response := c.join("", append(shared, unchanged(`"object":"response","status":"completed","output":[]`))...)
		status, isQuoted, isBroken := http.StatusOK, false, false
		switch shape := c.IntN(8); shape {
		case 0:
			const frame = "data: {\"type\":\"response.completed\",\"response\":%s}\n\n"
			response = modelledJSON{fmt.Sprintf(frame, response.clear), fmt.Sprintf(frame, response.want)}
		case 1, 2, 3:
			message := "The context has 8192 tokens"
			if isQuoted = len(c.ids) > 0 && shape > 1; isQuoted {
				message = "Refused: " + c.quotation()
			}
			status, response = http.StatusBadRequest, unchanged(fmt.Sprintf(`{"error":{"message":%q}}`, message))
		case 4:
			broken := strings.Replace(request.clear, "valid?", c.pick(`27" wide?`, `a"}`, "a\nb", `"a"`, `C:\`), 1)
			request.clear, isBroken = c.pick(broken, strconv.Quote(request.clear), strings.ReplaceAll(request.clear, `"`, "'")), true
			status, response = http.StatusBadRequest, unchanged(`{"error":{"message":"Invalid JSON"}}`)
		}
		c.request, c.response = wholeBody(request.clear), event.Response{Body: wholeBody(response.clear), Status: status}

		variant := c.pick("", "", "usageEvents: true", "payload: None", "profile: kserve", "mode: response")
		settings := "headers: {sessionid: X-Talk}\nstreams: frames\n" + variant + "\n"
		hasFields := variant != "mode: response"
		if hasFields {
			settings += "fields: {feature: metadata.feature, trace: metadata.trace}\n"
		}
		rule := c.pick("redact: {pseudonyms: [userid, sessionid]}", "redact: {pseudonyms: [user, session]}")
		builder, isSampled := builderWithKey(t, settings+rule, c.key), variant == "profile: kserve" || c.IntN(4) > 0
		clear, origin := c.events(builderWithKey(t, settings, c.key), isSampled, !hasFields)
		built, _ := c.events(builder, isSampled, !hasFields)

		for i, before := range clear {
			if before == nil {
				continue
			}
			for form, e := range map[string]*event.Event{"new": built[i], "waiting": builder.Restrict(before, origin).Event} {
				var got map[string]string
				var data string
				if e != nil { // KServe's format has no event without a body.
					got, data = maps.Collect(event.Attributes(e)), string(e.Data())
				}
				encoded, _ := json.Marshal(got)
				fail := func(problem string) {
					t.Fatalf("%s in the %s event %d with\n%s\nof %s\nand %s\n%s\n%s",
						problem, form, i, settings+rule, request.clear, response.clear, encoded, data)
				}
				if strings.Contains(string(encoded)+data, clearMark) {
					fail("a clear ID")
				}
				if isBroken {
					seen["broken"]++
					continue
				}

				want := []string{request.want, response.want, data}[i]
				isError, mayQuote := i == 1 && status != http.StatusOK, isQuoted || c.isMasked || !hasFields || !isSampled
				if len(before.Data()) == 0 || (isError && (mayQuote || form == "waiting")) {
					want = ""
				}
				if data != want {
					fail("other data than " + want)
				}
				if isMasked := c.isMasked && want != "" && i < 2; isMasked != (got["sidenoteredacted"] == "data") && !isError {
					fail("a wrong sidenoteredacted")
				}
				seen[fmt.Sprintf("event %d, error %t, data %t", i, isError, want != "")]++

				attributes := maps.Collect(event.Attributes(before))
				for name, value := range attributes {
					switch wanted, isFromMetadata := c.attributes[name]; {
					case isFromMetadata:
						value = wanted
						seen[name]++
					case name == "userid", name == "sessionid":
						value = strings.Trim(c.replacement(value), "*")
					case slices.Contains([]string{"time", "recordedtime", "metadata", "datacontenttype"}, name):
						continue
					}
					if e != nil && got[name] != value {
						fail(fmt.Sprintf("%s is not %s", name, cmp.Or(value, "dropped")))
					}
				}
			}
		}
	}
	if len(seen) != 10 || slices.Min(slices.Collect(maps.Values(seen))) < 25 {
		t.Errorf("some kinds of events are rare: %v", seen)
	}
}
