/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// generatedRow repeats the function row of testdata/generate.py.
func generatedRow(i int) *table.Exchange {
	x := &table.Exchange{
		Time:          noon + table.Timestamp(i*i),
		Status:        int64(200 + i/50),
		QueryPartial:  i%3 == 0,
		Redacted:      i%37 > 10,
		Request:       fmt.Sprint("request é ", i),
		RequestBinary: []byte{0xFF, byte(i)},
	}
	if i%29 > 2 {
		x.Failed = new(i/21%2 == 0)
		x.DurationMS = new(int64(i-100) << (i % 50))
		x.Service = fmt.Sprint("service-", i/7)
	}
	if i%5 > 0 {
		x.Metadata = map[string]string{"team": fmt.Sprint(i / 9), fmt.Sprint("key", i%4): "value"}
	}
	return x
}

// An erasure writes back the values that it reads, so each must be right. The files come from testdata/generate.py.
func TestFilesOfPyArrow(t *testing.T) {
	want := make(rowset.Rows, 300)
	for i := range want {
		want[i] = generatedRow(i)
	}
	for _, name := range []string{"default", "pages-v1", "pages-v2", "delta", "byte-stream-split"} {
		t.Run(name, func(t *testing.T) {
			content, err := os.ReadFile(filepath.Join("testdata", "pyarrow-"+name+".parquet"))
			check(t, err)
			b, _ := openBytes(t, content)
			assertRows(t, readAll(t, b), want)
			assertAgreement(t, newRandom(1), b, want)
		})
	}
}
