/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

const (
	maxTensors        = 100
	maxTensorElements = 1000
	maxDimensions     = 16
)

// addTensor returns a new tensor, which is valid until the next call, or nil if there are too many.
func (p *Payload) addTensor(name string) *Tensor {
	if len(p.Tensors) == maxTensors {
		p.Truncated = true
		return nil
	}
	p.Tensors = append(p.Tensors, Tensor{Name: clipLabel(name), Data: []any{}})
	return &p.Tensors[len(p.Tensors)-1]
}

func clipLabel(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxLabelBytes)], ""))
}

// addElement reports whether the tensor had room for the element.
func (p *Payload) addElement(t *Tensor, element any) bool {
	if len(t.Data) == maxTensorElements {
		p.Truncated = true
		return false
	}
	var number float64
	switch value := element.(type) {
	case float32:
		number = float64(value)
	case float64:
		number = value
	case string:
		element = validUTF8(value)
	}
	if math.IsNaN(number) || math.IsInf(number, 0) {
		element = strconv.FormatFloat(number, 'g', -1, 64)
	}
	t.Data = append(t.Data, element)
	return true
}

// addJSONElements flattens nested arrays into a tensor, and reports whether it had room for all.
func (p *Payload) addJSONElements(t *Tensor, value gjson.Result, depth int) bool {
	if !value.IsArray() || depth == 0 {
		return !value.Exists() || p.addElement(t, jsonElement(value))
	}
	for _, element := range elements(value) {
		if !p.addJSONElements(t, element, depth-1) {
			return false
		}
	}
	return true
}

func jsonElement(value gjson.Result) any {
	switch value.Type {
	case gjson.JSON:
		return value.Raw
	case gjson.Number:
		if integer, err := strconv.ParseInt(value.Raw, 10, 64); err == nil {
			return integer
		}
	}
	return value.Value()
}

// addJSONTensors reads the forms that KServe V1 and MLflow share: nested arrays, an object of columns, or a list of
// records.
func (p *Payload) addJSONTensors(name string, value gjson.Result) {
	switch {
	case !value.Exists():
	case value.IsObject():
		for column, data := range fields(value) {
			p.addNestedTensor(column, data)
		}
	case value.Get("0").IsObject():
		p.addRecords(value)
	default:
		p.addNestedTensor(name, value)
	}
}

// addNestedTensor takes the shape from the first element of each dimension.
func (p *Payload) addNestedTensor(name string, value gjson.Result) {
	t := p.addTensor(name)
	if t == nil {
		return
	}
	for level := value; level.IsArray() && len(t.Shape) < maxDimensions; level = level.Get("0") {
		t.Shape = append(t.Shape, level.Get("#").Int())
	}
	p.addJSONElements(t, value, maxDimensions)
}

func (p *Payload) addRecords(records gjson.Result) {
	first := len(p.Tensors)
	for _, record := range elements(records) {
		for name, value := range fields(record) {
			i := slices.IndexFunc(p.Tensors[first:], func(t Tensor) bool { return t.Name == name })
			if i < 0 {
				i = len(p.Tensors) - first
				if p.addTensor(name) == nil {
					continue
				}
			}
			p.addCell(first+i, func() any { return jsonElement(value) })
		}
	}
}

// addCell appends a row to the column with the given index, if that exists. cell is only called if it is kept.
func (p *Payload) addCell(column int, cell func() any) {
	if column >= len(p.Tensors) {
		return
	}
	t := &p.Tensors[column]
	if t.Shape == nil {
		t.Shape = []int64{0}
	}
	t.Shape[0]++
	if len(t.Data) < maxTensorElements {
		p.addElement(t, cell())
	} else {
		p.Truncated = true
	}
}

// modelFromPath returns the name in a path such as /v1/models/NAME:predict or /v2/models/NAME/infer.
func modelFromPath(path string) string {
	_, name, _ := strings.Cut(path, "/models/")
	name = strings.ReplaceAll(name, "%3A", ":")
	if end := strings.IndexAny(name, "/:"); end >= 0 {
		name = name[:end]
	}
	return clipLabel(name)
}
