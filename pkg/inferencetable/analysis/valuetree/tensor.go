/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package valuetree

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/tensor"
)

// binaryTensorsValue parses a response's JSON header, and decodes each binary tensor into its output's "data" field.
func (p *Parser) binaryTensorsValue(body payload.Body) (value any, ok bool) {
	header, data := tensor.SplitBinary(body.Data, body.JSONBytes)
	value, ok = p.ParseJSON(string(header))
	document, _ := value.(map[string]any)
	outputs, _ := document["outputs"].([]any)
	for i, declared := range jsonview.Elements(jsonview.Parse(header).Get("outputs")) {
		t := tensor.FromJSONObject(declared, data)
		if !t.IsBinary {
			continue
		}
		if t.IsMalformed() || i >= len(outputs) {
			return nil, false
		}
		if object, isObject := outputs[i].(map[string]any); isObject {
			parameters, _ := object["parameters"].(map[string]any)
			delete(parameters, "binary_data_size")
			object["data"] = p.binaryValues(t.Datatype, t.Raw)
		}
		data = data[len(t.Raw):]
	}
	return value, ok && len(strings.TrimSpace(jsonview.View(data))) == 0
}

func (p *Parser) binaryValues(datatype string, data []byte) any {
	length := 0
	for range tensor.Decode(datatype, data) {
		length++
	}
	if !p.reserve(length * elementBytes) {
		return base64.StdEncoding.EncodeToString(data)
	}
	values := make([]any, 0, length)
	for value := range tensor.Decode(datatype, data) {
		element := contents.TensorElement(value)
		switch number := element.(type) {
		case float32:
			element = float64(number)
		case int64, uint64:
			element = json.Number(fmt.Sprint(number))
		}
		values = append(values, element)
	}
	return values
}

// parseTensorTexts replaces the JSON objects and lists in the BYTES outputs of a response with their trees.
func (p *Parser) parseTensorTexts(response any) {
	document, _ := response.(map[string]any)
	outputs, _ := document["outputs"].([]any)
	for _, output := range outputs {
		if object, _ := output.(map[string]any); object["datatype"] == "BYTES" {
			p.parseTexts(object["data"])
		}
	}
}

// parseTexts parses the JSON strings in one tensor's data in place. The data is flat or nested by dimension.
func (p *Parser) parseTexts(data any) {
	list, _ := data.([]any)
	for i, element := range list {
		if text, _ := element.(string); !jsonview.StartsWithContainer(text) {
			p.parseTexts(element)
		} else if value, isJSON := p.ParseJSON(text); isJSON {
			list[i] = value
		}
	}
}
