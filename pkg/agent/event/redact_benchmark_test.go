/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// bodyWriter writes seeded bodies. Their code and prose are this repository's own source and manual.
type bodyWriter struct {
	*rand.Rand
	code, prose []string
}

func readLines(b *testing.B, pattern string) (lines []string) {
	b.Helper()
	names, _ := filepath.Glob(pattern)
	for _, name := range names {
		content, err := os.ReadFile(name)
		if err != nil {
			b.Fatal(err)
		}
		lines = append(lines, strings.Split(string(content), "\n")...)
	}
	if len(lines) == 0 {
		b.Fatalf("no file matches %s", pattern)
	}
	return lines
}

func (w bodyWriter) excerpt(lines []string, maxLines int) string {
	start := w.IntN(len(lines) - maxLines)
	return strings.Join(lines[start:start+1+w.IntN(maxLines)], "\n")
}

// fill joins items until they have a size.
func fill(size int, separator string, item func() string) string {
	var text strings.Builder
	for text.WriteString(item()); text.Len() < size; {
		text.WriteString(separator + item())
	}
	return text.String()
}

func (w bodyWriter) chat(size int, extra string, content func() string) string {
	const values = "Write to mara.lind@example.com, or call +1 415 555 0132 about T-123456. salary: 71234"
	message := func(text string) string {
		encoded, _ := json.Marshal(map[string]string{"role": "user", "content": text})
		return string(encoded)
	}
	history := fill(size, ",", func() string { return message(content()) })
	return `{"model":"m",` + extra + `"messages":[` + history + "," + message(values) + "]}"
}

func (w bodyWriter) row(format string) string {
	id := fmt.Sprintf("%08x-%04x-%04x-%012x", w.Uint32(), w.IntN(1<<16), w.IntN(1<<16), w.Int64N(1<<48))
	day := fmt.Sprintf("2026-%02d-%02dT%02d:%02d:00Z", 1+w.IntN(12), 1+w.IntN(28), w.IntN(24), w.IntN(60))
	country := []string{"DE", "US", "FR", "JP", "BR"}[w.IntN(5)]
	return fmt.Sprintf(format, id, day, 18+w.IntN(70), country, 100*w.ExpFloat64(), w.Float64(), 20_000+w.IntN(80_000))
}

// BenchmarkRedact measures the time to build the event of one request.
func BenchmarkRedact(b *testing.B) {
	const large, small = 600_000, 10_000
	w := bodyWriter{
		Rand: rand.New(rand.NewPCG(1, 2)),
		code: readLines(b, "../internal/*/*[^t].go"), prose: readLines(b, "../../../docs/guides/*.md"),
	}
	code := func() string { return w.excerpt(w.code, 100) }
	prose := func() string { return w.excerpt(w.prose, 10) }
	record := func() string {
		return w.row(`{"id":%q,"time":%q,"age":%d,"country":%q,"amount":%.2f,"score":%.6f,"salary":%d}`)
	}
	toolResult := func(quote string) string {
		rows := strings.NewReplacer(`":`, quote+": ", `"`, quote, ",", ", ").Replace("[" + fill(large, ",", record) + "]")
		return w.chat(1, "", func() string { return rows })
	}
	line := func() string { return w.row("%s,%s,%d,%s,%.2f,%.6f,%d") }
	number := func() string { return fmt.Sprintf("%.8f", w.NormFloat64()) }

	for _, body := range []struct{ name, path, data string }{
		{"code/10KB", chatPath, w.chat(small, "", code)},
		{"code/600KB", chatPath, w.chat(large, "", code)},
		{"code-with-key/600KB", chatPath, w.chat(large, `"api_key":"made-up",`, code)},
		{"prose/600KB", chatPath, w.chat(large, "", prose)},
		{"records/600KB", predictPath, `{"instances":[` + fill(large, ",", record) + "]}"},
		{"csv/600KB", "/invocations", "id,time,age,country,amount,score,salary\n" + fill(large, "\n", line)},
		{"numbers/600KB", predictPath, `{"instances":[[` + fill(large, ",", number) + "]]}"},
		{"json-result/600KB", chatPath, toolResult(`"`)},
		{"repr-result/600KB", chatPath, toolResult("'")},
	} {
		for _, rules := range []struct{ name, settings string }{
			{"default", ""},
			{"fields", "redact: {fields: [salary]}"},
			{"values", "redact: {values: [email, phone, card]}"},
			{"pattern", `redact: {patterns: ['STAFF=\b[A-Z]{2}[0-9]{6}\b']}`},
		} {
			b.Run(body.name+"/"+rules.name, func(b *testing.B) {
				builder, captured := builderFor(b, rules.settings), wholeBody(body.data)
				if body.data[0] != '{' {
					captured.ContentType = "text/csv"
				}
				exchange := startExchange(builder, body.path)
				b.SetBytes(int64(len(body.data)))
				b.ReportAllocs()
				for b.Loop() {
					if _, reason := builder.Request(exchange, &captured); reason != "" {
						b.Fatalf("the body was omitted: %s", reason)
					}
				}
			})
		}
	}
}
