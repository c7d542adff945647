/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// ReportsError guesses whether a JSON response with status 200 is an error. The field "error" must be non-empty, but
// could also be a prediction, so a second sign is required: "status" is failed or error, "success" is false, or all
// other fields are empty. If "error" is a number, such as the error of an estimate, only "status" counts. If isAbridged
// is set, an empty list may be a long list that was dropped.
func ReportsError(object gjson.Result, isAbridged bool) bool {
	if !MayReportError(jsonview.Bytes(object.Raw)) {
		return false
	}
	var details, status, success gjson.Result
	hasResult := false
	for name, value := range jsonview.Fields(object) {
		switch name {
		case "error":
			details = value
			continue
		case "status":
			status = value
		case "success":
			success = value
		}
		isBlank := jsonview.IsEmpty(value)
		if value.Type == gjson.JSON {
			isBlank = !isAbridged && IsEmptyContainer(value)
		}
		hasResult = hasResult || !isBlank
	}
	isUnsuccessful := success.Type == gjson.False || !hasResult
	explainsFailure := isUnsuccessful && details.Type != gjson.Number
	return isErrorValue(details) && (isFailedStatus(status.Raw) || explainsFailure)
}

// IsEmptyContainer reports whether a value has nothing but brackets.
func IsEmptyContainer(value gjson.Result) bool {
	return strings.Trim(value.Raw, "{}[] \t\r\n") == ""
}

// MayReportError rules out most responses for ReportsError, without parsing them. data may be the beginning of a JSON
// object or of JSON lines.
//
// It is a fast precheck of the field names at any depth. It jumps from colon to colon, which skips long
// strings and tensors without parsing them.
func MayReportError(data []byte) bool {
	text := jsonview.View(data)
	if !strings.HasPrefix(strings.TrimLeft(text, jsonview.LeadingSpace), "{") {
		return false
	}
	for {
		colon := strings.IndexByte(text, ':')
		if colon < 0 {
			return false
		}
		name := strings.TrimSuffix(text[:colon], " ")
		text = strings.TrimPrefix(text[colon+1:], " ")
		hasError := strings.HasSuffix(name, `"error"`) && !hasAnyPrefix(text, "null", "false", `""`)
		hasFailedStatus := strings.HasSuffix(name, `"status"`) && isFailedStatus(text)
		if hasError || hasFailedStatus {
			return true
		}
	}
}

// isFailedStatus reports whether JSON begins with the string "failed" or "error", in any case.
func isFailedStatus(text string) bool {
	return hasAnyPrefix(strings.ToLower(text[:min(len(text), len(`"failed"`))]), `"failed"`, `"error"`)
}

// isErrorValue is false for the values that mean "no error": null, false, 0, "", {} and [].
func isErrorValue(value gjson.Result) bool {
	switch value.Type {
	case gjson.JSON:
		return !IsEmptyContainer(value)
	case gjson.Number:
		return value.Num != 0
	default:
		return value.Type == gjson.True || value.Str != ""
	}
}
