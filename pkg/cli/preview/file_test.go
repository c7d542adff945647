/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package preview_test

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/sidenote-dev/sidenote/pkg/cli/preview"
)

func TestReadBindingsAsPeopleSaveThem(t *testing.T) {
	const (
		binding = `{"apiVersion": "bindings.sidenote.dev/v1beta1", "kind": "ClusterLoggerBinding",
"metadata": {"name": "NAME"}, "spec": {"logger": {}}}
`
		block = "apiVersion: bindings.sidenote.dev/v1beta1\nkind: ClusterLoggerBinding\nmetadata: {name: NAME}\n" +
			"spec: {logger: {}}\n"
	)
	named := func(manifest, name string) string { return strings.Replace(manifest, "NAME", name, 1) }
	file := named(block, "a") + "---\n" + named(block, "b")
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(file)
	if err != nil {
		t.Fatal(err)
	}

	for name, content := range map[string]string{
		"YAML":            file,
		"CRLF":            strings.ReplaceAll(file, "\n", "\r\n"),
		"byte order mark": "\ufeff" + file,
		"UTF-16":          utf16,
		"JSON":            named(binding, "a") + named(binding, "b"),
		"a repeated name": file + "---\n" + named(block, "b"),
	} {
		got, err := preview.ReadBindings(strings.NewReader(content), "demo")
		if err != nil || len(got) != 2 || got[0].Name != "a" || got[1].Name != "b" {
			t.Errorf("%s: got %v and the error %v, want the bindings a and b", name, got, err)
		}
	}

	_, err = preview.ReadBindings(strings.NewReader(named(block, "a")+named(block, "b")), "demo")
	if err == nil || !strings.Contains(err.Error(), "---") {
		t.Errorf("without a separator: got the error %v, want one that asks for it", err)
	}
}

// BenchmarkReadBindings reads a file with a binding for each of many services, as a GitOps repository renders it.
func BenchmarkReadBindings(b *testing.B) {
	for _, count := range []int{500, 8000} {
		var file strings.Builder
		for i := range count {
			fmt.Fprintf(&file, `{"apiVersion": "bindings.sidenote.dev/v1beta1", "kind": "LoggerBinding", `+
				`"metadata": {"namespace": "team-%d", "name": "model-%d"}, "spec": {"logger": {}}}`+"\n", i/20, i)
		}
		b.Run(fmt.Sprint(count, " bindings"), func(b *testing.B) {
			for b.Loop() {
				if found, err := preview.ReadBindings(strings.NewReader(file.String()), "demo"); len(found) != count {
					b.Fatalf("got %d bindings and the error %v", len(found), err)
				}
			}
		})
	}
}
