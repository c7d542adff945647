/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package values_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/payload/redaction/internal/values"
)

// logs returns lines in the formats of common programs, with many numbers and no personal value.
func logs(size int) string {
	r := rand.New(rand.NewPCG(1, 2))
	n := r.IntN
	hex := func(length int) string {
		return fmt.Sprintf("%016x%016x%016x%016x", r.Uint64(), r.Uint64(), r.Uint64(), r.Uint64())[:length]
	}
	uuid := func() string { return strings.Join([]string{hex(8), hex(4), hex(4), hex(4), hex(12)}, "-") }
	var out strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&out, format+"\n", args...) }
	for out.Len() < size {
		now := time.Unix(1_600_000_000+r.Int64N(200_000_000), r.Int64N(1e9)).UTC()
		line(`127.0.0.1 - - [%s] "GET /v1/orders/%d?t=%d HTTP/1.1" 200 %d %d "Mozilla/5.0 (Linux; Android 10) `+
			`AppleWebKit/537.36 Chrome/%d.0.0.0 Mobile Safari/537.36"`,
			now.Format("02/Jan/2006:15:04:05 -0700"), n(1e9), now.UnixMilli(), n(1000), n(1e4), 100+n(40))
		line(`{"ts":%d.%06d,"msg":"call finished","request_id":%q,"trace_id":%q,"start_ns":%d,"seconds":%v}`,
			now.Unix(), n(1e6), uuid(), hex(32), now.UnixNano(), r.Float64())
		line(`I%s %7d controller.go:%d] "Pulled" pod="model-%05d-%s" image="model@sha256:%s" resourceVersion="%d"`,
			now.Format("0102 15:04:05.000000"), n(1e5), n(900), n(20), hex(10), hex(64), n(1e10))
		line("%s %d INFO dfs.DataNode: Received block blk_%d of size %d for attempt_%d_%04d_m_%06d_0",
			now.Format("060102 150405"), n(1e4), int64(r.Uint64()), n(1e8), now.UnixMilli(), n(100), n(100))
		line("%s node-%d kernel: [%d.%06d] eth0: link up, %s:%s:%s:%s:%s:%s, firmware %d.%d.%d.%d", now.Format(time.Stamp),
			n(99), n(1e6), n(1e6), hex(2), hex(2), hex(2), hex(2), hex(2), hex(2), n(10), n(10), n(30), n(200))
		line("%s %5d %5d D PhoneStatusBar: message %d sent at %d", now.Format("01-02 15:04:05.000"), n(3e4), n(3e4),
			r.Int64(), now.UnixMicro())
		line("%s - INFO - step %d/%d loss=%v lr=%.3e delta=%+f embedding=%v", now.Format("2006-01-02 15:04:05,000"),
			n(1e5), n(1e6), r.ExpFloat64(), r.Float64()/1e3, r.NormFloat64()*100,
			[]float64{r.NormFloat64(), r.NormFloat64(), r.NormFloat64()})
		tokens := make([]int, 16)
		for i := range tokens {
			tokens[i] = n(10000)
		}
		line("%s DEBUG shape=(%d, %d) input_ids=%v", now.Format(time.RFC3339Nano), n(64), n(4096), tokens)
		line("npm WARN deprecated left-pad@%d.%d.%d at Foo::bar (0x%s) commit %s", n(20), n(20), n(20), hex(12), hex(40))
	}
	return out.String()
}

func TestFewFalseMatchesInLogs(t *testing.T) {
	text := logs(2 << 20)
	matches, _ := newFinder(t, values.Kinds()).Find(text)
	for _, m := range matches[:min(len(matches), 20)] {
		t.Logf("%s: %q after %q", m.Placeholder, text[m.Start:m.End], text[max(0, m.Start-30):m.Start])
	}
	if len(matches) > 5 {
		t.Errorf("%d false matches in 2 MiB of logs, want at most 5", len(matches))
	}
}

func BenchmarkFind(b *testing.B) {
	const size = 1 << 20
	repeat := func(text string) string { return strings.Repeat(text, size/len(text)) }
	finder := newFinder(b, values.Kinds())
	for _, test := range []struct{ name, text string }{
		{"prose", repeat("It was the best of times, it was the worst of times, and in 1775 the age of wisdom. ")},
		{"code", repeat("\tif err := s.run(ctx, items[i+1:], 0x1f); err != nil {\n\t\treturn nil, err // Skip it.\n\t}\n")},
		{"logs", logs(size)},
		{"values", repeat("Write to ada@example.com, call +1 415 555 2671, and charge 4111 1111 1111 1111. ")},
		// Each of these would take minutes if a rule read to the end for each token.
		{"groups", repeat("12 ")},
		{"keys", repeat("sk-A1b2-")},
		{"words", repeat("sk-")},
		{"headers", repeat(keyBegin + " ")},
		{"names", repeat("a.") + "@" + repeat("a-")},
	} {
		b.Run(test.name, func(b *testing.B) {
			b.SetBytes(int64(len(test.text)))
			b.ReportAllocs()
			for b.Loop() {
				finder.Find(test.text)
			}
		})
	}
}
