/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package scoring

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// MaxJSONBytes bounds a [table.Score] in JSON. It suffices even if every byte of the explanation is escaped.
	MaxJSONBytes = 8 * table.MaxExplanationBytes
	// JSONFields lists the JSON fields of a [table.Score], for messages.
	JSONFields = "exchange, name, value, label, explanation, source, id and time"
)

// Parse decodes one JSON object, and refuses unknown fields. A boolean value becomes 1 or 0. The caller fills in its
// defaults, and then calls [table.Score.Validate]. The error names the field and the remedy, and matches
// [table.ErrInvalid].
func Parse(data []byte) (table.Score, error) {
	if len(data) > MaxJSONBytes {
		return table.Score{}, table.Invalidf("the score exceeds %d bytes: shorten its explanation to %d",
			MaxJSONBytes, table.MaxExplanationBytes)
	}
	if !json.Valid(data) || bytes.TrimSpace(data)[0] != '{' {
		return table.Score{}, table.Invalidf(
			`a score must be one JSON object, such as {"exchange":"ID","name":"helpful","value":1}`)
	}

	var fields struct {
		table.Score
		Value json.RawMessage `json:"value"`
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&fields); err != nil {
		return table.Score{}, explainDecodeError(err)
	}
	score := fields.Score
	if text := string(fields.Value); text != "" && text != "null" {
		value, isValue := table.ParseScoreValue(text)
		if !isValue {
			return table.Score{}, table.Invalidf(
				"invalid value: must be a number, such as 1 or 0.5, or a boolean; give a text as label")
		}
		score.Value = &value
	}
	return score, nil
}

func explainDecodeError(err error) error {
	if field, isUnknown := strings.CutPrefix(err.Error(), "json: unknown field "); isUnknown {
		return table.Invalidf("unknown field %.100s: a score has %s", field, JSONFields)
	}
	mismatch, isMismatch := errors.AsType[*json.UnmarshalTypeError](err)
	if isMismatch && mismatch.Type.Kind() == reflect.String {
		return table.Invalidf("invalid %s: must be a string", strings.TrimPrefix(mismatch.Field, "Score."))
	}
	// Any other error comes from the time, the only field with a custom JSON decoder.
	return table.Invalidf("invalid time: must be an RFC 3339 timestamp, such as 2026-12-21T14:00:00Z")
}
