/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const unread = "(unread)"

func summarize(values payload.FieldValues, path string) string {
	field, isRead := values[path]
	if summary, ok := payload.Summarize(path, field); isRead && ok {
		return summary
	}
	return unread
}

func TestSummaryOfAField(t *testing.T) {
	for _, test := range []struct{ path, body, want string }{
		{"a", `{"a":"\n\n unsafe\r\n\tS1\u2028S2  S3 "}`, "unsafe S1 S2  S3"},
		{"a b.c/d", `{"a":1,"a b":{"c":2,"c/d":3}}`, "3"},
		{"a.*", `{"a":[-3,-1.50,-2e0]}`, "-1.50"},
		{"a.*", `{"a":[9,1e1]}`, "1e1"},
		{"a.*", `{"a":[false,true,false]}`, "true"},
		{"a.*", `{"a":[false,null]}`, "false"},
		{"a.*", `{"a":["unsafe\nS1","safe","\nsafe","","\"\u00e4"]}`, `"ä safe unsafe S1`},
		{"*.*.b", `[[{"b":1},{}],[],[{"b":2},3]]`, "2"},
		{"a.*.b", `{"a":[{"b":true,"b":false}]}`, "false"},
		{"a.*", `{"a":[]}`, ""},
		{"a.*", `{"a":{"*":1,"b":2}}`, ""},
		{"a.*", `{}`, ""},
		{"a.*", `{"a":[1,"2"]}`, unread},
		{"a.*", `{"a":[true,0]}`, unread},
		{"a.*", `{"a":[1,[2]]}`, unread},
		{"a.*", `{"a":[1,NaN,2]}`, "2"},
		{"a.*", `{"a":[NaN]}`, ""},
		{"a.*.b", `{"a":[{"b":NaN},{"b":0.5}]}`, "0.5"},
		{"a.*", `{"a":["NaN"]}`, "NaN"},
		{"a.*", `"{\"a\":[1]}"`, unread},
		{"a.*", `{"a":"[1]"}`, unread},
		{"a.*.b", `{"a":[{"b":0.5},"{\"error\":1}"]}`, "0.5"},
		{"a.*", `{"a":[` + strings.Repeat("0.5,", 1<<18) + `1]}`, unread},
	} {
		got := summarize(payload.ReadFields([]byte(test.body), []string{test.path}), test.path)
		if got != test.want {
			t.Errorf("%s of %.60s: got %q, want %q", test.path, test.body, got, test.want)
		}
	}
}

// Whatever is left of a body, a list gives the value of the whole list or none.
func TestIncompleteListIsNeverSummarized(t *testing.T) {
	const path = "results.*.scores.*"
	random := rand.New(rand.NewPCG(1, 2))
	counts := map[bool]int{}
	for range 200 {
		var results []any
		var all []int
		for range 1 + random.IntN(4) {
			scores := random.Perm(1000)[:1+random.IntN([]int{3, 3, 3, 200}[random.IntN(4)])]
			padding := strings.Repeat("x", random.IntN(400))
			results, all = append(results, map[string]any{"padding": padding, "scores": scores}), append(all, scores...)
		}
		body, _ := json.Marshal(map[string]any{"results": results, "text": "last"})
		want := fmt.Sprint(slices.Max(all))
		if got := summarize(payload.ReadFields(body, []string{path}), path); got != want {
			t.Fatalf("got %s, want %s for %s", got, want, body)
		}

		scanner := payload.ForPath("/").NewRequestScanner("application/json", path)
		scanner.Write(body)
		parts := []payload.FieldValues{scanner.Fields([]string{path})}
		for range 20 {
			parts = append(parts, payload.ReadPartialFields(body[:random.IntN(len(body))], []string{path}))
		}
		for _, values := range parts {
			got := summarize(values, path)
			if counts[got == want]++; got != want && got != unread {
				t.Fatalf("got %q, want %s or no value for %s", got, want, body)
			}
		}
	}
	if counts[true] == 0 || counts[false] == 0 {
		t.Errorf("got %v, want both results", counts)
	}
}

func TestMergeKeepsEveryFinding(t *testing.T) {
	severities := []string{"safe", "unheard-of", "low", "medium", "high"}
	random := rand.New(rand.NewPCG(3, 4))
	for range 200 {
		stream := payload.ForPath("/v1/chat/completions").NewStream(payload.StreamOptions{
			ContentType: "text/event-stream", MaxMergedBytes: 1 << 20,
		})
		highest, last, wasDetected := 0, 0, false
		for range 1 + random.IntN(5) {
			last = random.IntN(len(severities))
			isDetected := random.IntN(4) == 0
			highest, wasDetected = max(highest, last), wasDetected || isDetected
			frame := fmt.Sprintf(`data: {"choices":[{"index":0,"delta":{"content":"a"},"content_filter_results":`+
				`{"hate":{"severity":%[1]q},"jailbreak":{"detected":%[2]t},"custom_blocklists":[{"filtered":%[2]t,"id":"a"}]},`+
				`"other":{"severity":%[1]q}}]}`+"\n\n", severities[last], isDetected)
			stream.Write([]byte(strings.Repeat(frame, 1+random.IntN(3))))
		}
		stream.Write([]byte(`data: {"choices":[{"index":0,"content_filter_results":{},"finish_reason":"stop"}]}` + "\n\n"))
		stream.Close()
		merged, err := stream.Merged()
		if err != nil {
			t.Fatal(err)
		}
		for path, want := range map[string]any{
			"choices.0.content_filter_results.hate.severity":                severities[highest],
			"choices.0.content_filter_results.jailbreak.detected":           wasDetected,
			"choices.0.content_filter_results.custom_blocklists.*.filtered": wasDetected,
			"choices.0.other.severity":                                      severities[last],
		} {
			if got := summarize(payload.ReadFields(merged, []string{path}), path); got != fmt.Sprint(want) {
				t.Fatalf("%s: got %s, want %v in %s", path, got, want, merged)
			}
		}
	}
}

// A list of numbers or booleans is copied at once, and repeats are skipped. Neither may change a result.
func TestListIsReadAsItsElementsAre(t *testing.T) {
	kinds := [][]string{
		{"0", "-1.5", "2e3", "0.25", "null"}, {"true", "false", "false"},
		{`"a"`, `"b,c"`, `"\\"`, `"\",1"`, `""`, `"]"`, `"true"`}, {"1", "true", `"1"`},
	}
	random := rand.New(rand.NewPCG(5, 6))
	for range 2000 {
		kind := kinds[random.IntN(len(kinds))]
		var elements, objects []string
		want := map[string]bool{}
		for range random.IntN(6) {
			element := kind[random.IntN(len(kind))]
			elements, objects = append(elements, element), append(objects, `{"v":`+element+`}`)
			if text := element; element != "null" && element != `""` {
				_ = json.Unmarshal([]byte(element), &text) // Only a string changes it.
				want[text] = true
			}
		}
		space := []string{"", " ", "\n\t"}[random.IntN(3)]
		list := space + strings.Join(elements, ","+space) + space
		body := `{"a":[` + list + `],"b":[` + strings.Join(objects, ",") + `]}`
		values := payload.ReadFields([]byte(body), []string{"a.*", "b.*.v"})
		if len(values) != 2 || values["a.*"] != values["b.*.v"] {
			t.Fatalf("got %q for %s, want two equal lists", values, body)
		}
		got := map[string]bool{}
		payload.AnyValue("a.*", values["a.*"], func(value string) bool {
			got[value] = true
			delete(got, "") // No condition is about an empty string.
			return false
		})
		if !maps.Equal(got, want) {
			t.Fatalf("got %v for %s, want %v", got, body, want)
		}
	}
}

func BenchmarkSummarizeList(b *testing.B) {
	random := rand.New(rand.NewPCG(7, 8))
	scores, labels := make([]float64, 10_000), make([]string, 10_000)
	for i := range scores {
		scores[i], labels[i] = random.Float64(), []string{"safe", "unsafe", "spam"}[random.IntN(3)]
	}
	body, _ := json.Marshal(map[string]any{"scores": scores, "labels": labels})
	for _, path := range []string{"scores.*", "labels.*"} {
		b.Run(path, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				summarize(payload.ReadValidFields(body, []string{path}), path)
			}
		})
	}
}
