/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func TestBinaryTensorsAreOpaqueUnlessTheyAreText(t *testing.T) {
	element := func(text string) string { return string([]byte{byte(len(text)), 0, 0, 0}) + text }
	rest := func(datatype, data string) string {
		const header = `{"inputs":[{"name":"x","shape":[1],"datatype":%q,"parameters":{"binary_data_size":%d}}]}`
		return fmt.Sprintf(header, datatype, len(data)) + data
	}
	field := func(number byte, data string) string { return string([]byte{number<<3 | 2, byte(len(data))}) + data }
	grpc := func(data string) string { return field(5, field(1, "x")+field(2, "BYTES")) + field(7, data) }
	review, image := element("A short review."), "\xff\xd8\xff\xe0\x00\x10JFIF"
	encodedImage := base64.StdEncoding.EncodeToString([]byte(image + strings.Repeat("\x01\x9c\xe7\x42\x13", 30)))
	encodedText := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("A letter to Erika. ", 4)))

	for name, test := range map[string]struct {
		body       string
		wantOpaque int
	}{
		"text":                    {rest("BYTES", review), 0},
		"text and an image":       {rest("BYTES", review+element(image)), 1},
		"an image in base64":      {rest("BYTES", element(encodedImage)), 1},
		"text and text in base64": {rest("BYTES", review+element(encodedText)), 1},
		"a PDF":                   {rest("BYTES", element("%PDF-1.7")), 1},
		"tokens":                  {rest("INT32", "\x65\x00\x00\x00"), 1},
		"data after the tensors":  {rest("BYTES", review) + image, 1},
		"text over gRPC":          {grpc(review), 0},
		"an image over gRPC":      {grpc(element(image)), 1},
		"contents without tensor": {grpc(review) + field(7, image), 1},
		"an unknown field":        {grpc(review) + field(9, image), 1},
	} {
		rows := rowset.Rows{{RequestBinary: []byte(test.body)}}
		matcher, err := rowfilter.Compile(table.Filter{Text: "Erika"})
		if err != nil {
			t.Fatal(err)
		}
		got, err := matcher.CountOpaqueBodies(t.Context(), rows, rowset.AllRows(rows))
		if got != test.wantOpaque || err != nil {
			t.Errorf("%s: got %d opaque bodies and error %v, want %d", name, got, err, test.wantOpaque)
		}
	}
}
