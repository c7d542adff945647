/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package h2relay

import (
	"bytes"
	"errors"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"weak"

	"golang.org/x/net/http2/hpack"
)

func TestDecoderKeepsNoBlock(t *testing.T) {
	var buffer bytes.Buffer
	_ = hpack.NewEncoder(&buffer).WriteField(hpack.HeaderField{Name: "a", Value: strings.Repeat("b", 900_000)})
	block, list := bytes.Clone(buffer.Bytes()), &headerList{fields: http.Header{}}
	weakBlock, weakList := weak.Make(&block[0]), weak.Make(list)

	decoder := newHeaderDecoder()
	if err := decoder.decode(block, list); err != nil {
		t.Fatal(err)
	}

	runtime.GC()
	if weakBlock.Value() != nil || weakList.Value() != nil {
		t.Error("the decoder still refers to the block or its fields")
	}
	runtime.KeepAlive(decoder)
}

func TestTableIsBounded(t *testing.T) {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	encoder.SetMaxDynamicTableSizeLimit(1 << 30)
	encoder.SetMaxDynamicTableSize(1 << 30)
	decoder := newHeaderDecoder()
	send := func(value string) error {
		block.Reset()
		_ = encoder.WriteField(hpack.HeaderField{Name: "a", Value: value})
		return decoder.decode(block.Bytes(), &headerList{fields: http.Header{}})
	}

	for _, value := range []string{"a", "b", "c", "d", "e", "f", "g", "h", "i"} {
		if err := send(strings.Repeat(value, maxTableBytes/8)); err != nil {
			t.Fatal(err)
		}
	}
	if err := send(strings.Repeat("a", maxTableBytes/8)); !errors.Is(err, ErrUndecodable) {
		t.Errorf("got the error %v, want a table that has evicted its oldest field", err)
	}
}
