/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"fmt"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// smallExchanges returns exchanges of about 1 KB. 50,000 of them are about one head segment.
func smallExchanges(count int) rowset.Rows {
	random := newRandom(1)
	rows := make(rowset.Rows, count)
	for i := range rows {
		input := "Please summarize ticket " + randomText(random, 60)
		output := "The ticket is about " + randomText(random, 120)
		request := fmt.Sprintf(`{"model":"small","messages":[{"role":"user","content":%q}],"user":"%0300d"}`, input, i)
		response := fmt.Sprintf(`{"choices":[{"message":{"role":"assistant","content":%q}}],"id":"%0300d"}`, output, i)
		rows[i] = &table.Exchange{
			Time:           noon + table.Timestamp(1000*i+random.IntN(1000)),
			DurationMS:     new(random.Int64N(2000)),
			Status:         200,
			Failed:         new(i%100 == 0),
			Method:         "POST",
			Path:           "/v1/chat/completions",
			Namespace:      "models",
			Service:        fmt.Sprint("service-", i%5),
			UserID:         fmt.Sprint("user-", random.IntN(1000)),
			ConversationID: randomText(random, 32),
			InputTokens:    new(random.Int64N(4000)),
			OutputTokens:   new(random.Int64N(500)),
			Input:          input,
			Output:         output,
			Request:        request,
			RequestBytes:   new(int64(len(request))),
			Response:       response,
			ResponseBytes:  new(int64(len(response))),
			CorrelationID:  randomText(random, 32),
			Metadata:       map[string]string{"team": fmt.Sprint("team-", i%7), "region": "eu"},
		}
	}
	return rows
}

func reportPerRow(b *testing.B, numRows int) {
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*numRows), "ns/row")
}

func BenchmarkWrite(b *testing.B) {
	sessions, _ := agentSessions(5, 90, 3<<10)
	for name, rows := range map[string]rowset.Rows{"small": smallExchanges(50_000), "sessions": sessions} {
		b.Run(name, func(b *testing.B) {
			size := 0
			for b.Loop() {
				size = len(writeRows(b, rows))
			}
			reportPerRow(b, len(rows))
			b.ReportMetric(float64(size), "file-bytes")
		})
	}
}

func BenchmarkBlock(b *testing.B) {
	content := writeRows(b, smallExchanges(50_000))
	block, _ := openBytes(b, content)
	all := rowset.AllRows(block)

	b.Run("open", func(b *testing.B) {
		for b.Loop() {
			_, err := openReader(b.Context(), testFile, &memoryReader{content: content})
			check(b, err)
		}
	})
	b.Run("scan for a chart", func(b *testing.B) {
		names := []string{"time", "failed", "duration_ms", "input_tokens", "output_tokens", "metadata"}
		for b.Loop() {
			for _, name := range names {
				check(b, block.Scan(b.Context(), table.MustColumn(name), all, func(int, table.Value) {}))
			}
		}
		reportPerRow(b, len(all))
	})
	b.Run("match a team", func(b *testing.B) {
		isTeam := func(value table.Value) bool { return value.Text == "team-1" }
		for b.Loop() {
			_, err := block.Match(b.Context(), table.MetadataColumn, all, isTeam)
			check(b, err)
		}
		reportPerRow(b, len(all))
	})
	b.Run("read 50 rows", func(b *testing.B) {
		for b.Loop() {
			_, err := block.Read(b.Context(), all[len(all)-50:], table.WithoutBodies)
			check(b, err)
		}
	})
}

// BenchmarkAttribute matches an attribute as a text and as a number. 20 iterations read a million rows.
func BenchmarkAttribute(b *testing.B) {
	rows, random := smallExchanges(50_000), newRandom(2)
	for _, x := range rows {
		x.Metadata["permille"] = fmt.Sprint(random.IntN(1001))
		x.Metadata["risk"] = fmt.Sprint(random.Float64())
	}
	block, _ := openBytes(b, writeRows(b, rows))
	for name, filter := range map[string]table.Filter{
		"text":     {Where: map[string][]string{"permille": {"800"}}},
		"integer":  {Comparisons: []table.Comparison{{Field: "permille", Operator: table.Greater, Value: "800"}}},
		"fraction": {Comparisons: []table.Comparison{{Field: "risk", Operator: table.Greater, Value: "0.8"}}},
	} {
		b.Run(name, func(b *testing.B) {
			matcher, err := rowfilter.Compile(filter)
			check(b, err)
			for b.Loop() {
				_, err := matcher.Select(b.Context(), block, rowset.AllRows(block))
				check(b, err)
			}
			reportPerRow(b, len(rows))
		})
	}
}
