/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// decode returns the values of an answer: of JSON, of JSON with binary tensors behind it, or of CSV. Any other answer is a text.
func decode(x *table.Exchange) any {
	body := responseOf(x)
	if x.ResponseJSONBytes != nil && *x.ResponseJSONBytes <= int64(len(body)) {
		if value, err := withTensors(body[:*x.ResponseJSONBytes], body[*x.ResponseJSONBytes:]); err == nil {
			return value
		}
	}
	if value, err := decodeJSON(body); err == nil {
		return value
	}
	if strings.HasPrefix(x.ResponseType, "text/csv") {
		if rows, err := csv.NewReader(bytes.NewReader(body)).ReadAll(); err == nil {
			return cells(rows)
		}
	}
	return string(body)
}

// notANumber finds what Python writes for numbers that JSON doesn't have, and texts, which may have the same letters.
var notANumber = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|-?\b(?:NaN|Infinity)\b`)

func decodeJSON(body []byte) (value any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber() // A float64 can't have each id.
	if err = decoder.Decode(&value); err == nil && decoder.More() {
		err = errors.New("there is more than one value")
	}
	if err != nil && (bytes.Contains(body, []byte("NaN")) || bytes.Contains(body, []byte("Infinity"))) {
		marked := notANumber.ReplaceAllFunc(body, func(found []byte) []byte {
			if found[0] == '"' {
				return found
			}
			return []byte(`{"` + odd + `":"` + string(found) + `"}`)
		})
		if !bytes.Equal(marked, body) {
			return decodeJSON(marked)
		}
	}
	return value, err
}

// odd is the name of a member that stands for a number which JSON doesn't have.
const odd = "$number"

// numbers are the numbers of a list, or one. Texts has them as they were written, and is nil if they came in binary.
type numbers struct {
	values []float64
	texts  []string
}

// whole returns a number as it was written if it has no fraction, as an id.
func (n *numbers) whole(i int) string {
	if n.texts == nil || strings.ContainsAny(n.texts[i], ".eENI") {
		return ""
	}
	return n.texts[i]
}

// numbersIn returns the numbers of a value that has nothing else.
func numbersIn(value any) (n numbers, are bool) {
	switch value := value.(type) {
	case numbers:
		return value, true
	case []any:
		for _, element := range value {
			if !n.add(element) {
				return n, false
			}
		}
		return n, len(value) > 0
	}
	return n, n.add(value)
}

func (n *numbers) add(value any) bool {
	text := ""
	switch value := value.(type) {
	case json.Number:
		text = string(value)
	case map[string]any:
		text, _ = value[odd].(string)
	}
	float, err := strconv.ParseFloat(text, 64) // One that is too large is infinite.
	n.values, n.texts = append(n.values, float), append(n.texts, text)
	return err == nil || errors.Is(err, strconv.ErrRange)
}

// cells returns the rows of a CSV: a cell is a number if it looks like one.
func cells(rows [][]string) any {
	var list []any
	for _, row := range rows {
		var values []any
		for _, cell := range row {
			if cell = strings.TrimSpace(cell); json.Valid([]byte(cell)) && strings.ContainsAny(cell[:1], "-0123456789") {
				values = append(values, json.Number(cell))
			} else if _, err := strconv.ParseFloat(cell, 64); err == nil {
				values = append(values, map[string]any{odd: cell}) // nan
			} else {
				values = append(values, cell)
			}
		}
		list = append(list, values)
	}
	return list
}

// withTensors returns the answer of the Open Inference Protocol with its binary tensors in their places.
func withTensors(head, tail []byte) (any, error) {
	answer, err := decodeJSON(head)
	members, _ := answer.(map[string]any)
	outputs, _ := members["outputs"].([]any)
	for _, output := range outputs {
		output, _ := output.(map[string]any)
		parameters, _ := output["parameters"].(map[string]any)
		text, _ := parameters["binary_data_size"].(json.Number)
		size, missing := text.Int64()
		if missing != nil {
			continue
		}
		datatype, _ := output["datatype"].(string)
		if size < 0 || size > int64(len(tail)) {
			return nil, errors.New("the tensors are cut off")
		}
		if output["data"], err = tensor(datatype, tail[:size]); err != nil {
			return nil, err
		}
		delete(parameters, "binary_data_size")
		tail = tail[size:]
	}
	return answer, err
}

// tensor returns the elements of a binary tensor: numbers, or texts.
func tensor(datatype string, data []byte) (any, error) {
	elements, err := table.Elements(datatype, data)
	if err != nil {
		return nil, err
	}
	var n numbers
	var texts []any
	whole := func(text string, value float64) { n.values, n.texts = append(n.values, value), append(n.texts, text) }
	for element := range elements {
		switch element := element.(type) {
		case string:
			texts = append(texts, element)
		case float32:
			n.values = append(n.values, float64(element))
		case float64:
			n.values = append(n.values, element)
		case int64:
			whole(strconv.FormatInt(element, 10), float64(element))
		case uint64:
			whole(strconv.FormatUint(element, 10), float64(element))
		case bool:
			whole(strconv.FormatBool(element), 0)
		}
	}
	if datatype == "BYTES" {
		return texts, nil
	}
	return n, nil
}
