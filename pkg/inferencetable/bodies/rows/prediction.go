/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// maxPredictionValues limits the elements that Prediction shows of each list.
const maxPredictionValues = 8

// maxPredictionDepth limits the nested lists and objects that are shown.
const maxPredictionDepth = 8

// Prediction returns the outputs in the text of a predictive model's response as one short line, such as "1, 0, 1" or
// "label: cat; score: 0.9". Fractions are rounded to four digits. The text may be only the beginning of Payload.Text,
// and an ellipsis stands for what is left out. The result is empty if the text has no outputs.
func Prediction(text string) string {
	if !strings.HasPrefix(text, "{") {
		return ""
	}
	outputs := jsonview.FirstField(gjson.Parse(text), "predictions", "outputs")
	if !outputs.Get("0.datatype").Exists() && !outputs.Get("0.shape").Exists() {
		return formatPrediction(outputs, false, maxPredictionDepth)
	}

	var parts []string
	for _, tensor := range jsonview.Elements(outputs) {
		values := formatPrediction(tensor.Get("data"), false, maxPredictionDepth)
		if shape := tensor.Get("shape").Array(); len(shape) > 1 && shape[1].Int() > 1 {
			values = formatTensorRows(tensor.Get("data"), int(shape[1].Int()), values)
		}
		if values != "" {
			parts = append(parts, tensor.Get("name").Str+": "+values)
		}
	}
	return strutil.ValidUTF8(strings.Join(parts, "; "))
}

// formatTensorRows puts brackets around the rows of flat data, if a row is short. Otherwise it returns flat.
func formatTensorRows(data gjson.Result, width int, flat string) string {
	values, isCut := leadingValues(data, 2*maxPredictionValues)
	if width > maxPredictionValues || len(values) < width || values[0].IsArray() {
		return flat
	}
	var lines []string
	for ; len(values) >= width; values = values[width:] {
		lines = append(lines, "["+joinValues(values[:width], false, 0)+"]")
	}
	if isCut || len(values) > 0 {
		lines = append(lines, "…")
	}
	return strings.Join(lines, ", ")
}

// leadingValues returns the first limit elements of array, and whether any are missing. If the JSON is truncated, the
// last element may be partial and is dropped, unless it is the only element and is a list or an object.
func leadingValues(array gjson.Result, limit int) (values []gjson.Result, isCut bool) {
	for _, value := range jsonview.Elements(array) {
		if len(values) == limit {
			return values, true
		}
		values = append(values, value)
	}
	if !isCutOff(array) {
		return values, false
	}
	if last := len(values) - 1; last >= 0 && (last > 0 || values[last].Type != gjson.JSON) {
		values = values[:last]
	}
	return values, true
}

func isCutOff(container gjson.Result) bool {
	var scanner jsonview.ValueScanner
	_, hasEnded := scanner.Scan(container.Raw)
	return !hasEnded
}

func joinValues(values []gjson.Result, isCut bool, depth int) string {
	var parts []string
	for _, value := range values {
		parts = append(parts, formatPrediction(value, true, depth))
	}
	if isCut {
		parts = append(parts, "…")
	}
	return strings.Join(parts, ", ")
}

func formatPrediction(value gjson.Result, isNested bool, depth int) string {
	var text, brackets string
	switch {
	case value.Type == gjson.Number && strings.Contains(value.Raw, "."):
		return RoundPrediction(value.Num)
	case value.Type == gjson.String:
		return strutil.ValidUTF8(value.Str)
	case value.Type != gjson.JSON:
		return strutil.ValidUTF8(value.Raw)
	case depth == 0:
		return "…"
	case value.IsArray():
		values, isCut := leadingValues(value, maxPredictionValues)
		if len(values) == 1 && !isCut && !isNested {
			return formatPrediction(values[0], values[0].IsArray(), depth-1)
		}
		text, brackets = joinValues(values, isCut, depth-1), "[]"
	default:
		text, brackets = formatFields(value, depth-1), "{}"
	}
	if !isNested {
		return text
	}
	return brackets[:1] + text + brackets[1:]
}

func formatFields(object gjson.Result, depth int) string {
	var parts []string
	endsInScalar := false
	for name, value := range jsonview.Fields(object) {
		parts = append(parts, strutil.ValidUTF8(name)+": "+formatPrediction(value, true, depth))
		endsInScalar = value.Type != gjson.JSON
	}
	if endsInScalar && isCutOff(object) {
		parts[len(parts)-1] = "…"
	}
	return strings.Join(parts, ", ")
}

// RoundPrediction keeps four significant digits, and all digits before the point.
func RoundPrediction(number float64) string {
	const digits, limit, maxExactInteger = 4, 1000, 1 << 53
	if size := max(number, -number); size >= limit && size < maxExactInteger {
		return strconv.FormatFloat(number, 'f', 0, 64)
	}
	return strconv.FormatFloat(number, 'g', digits, 64)
}
