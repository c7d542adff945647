/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
)

const (
	// MaxScoreBytes bounds a [Score] in JSON. It suffices even if every byte of the explanation is escaped.
	MaxScoreBytes = 8 * MaxExplanationBytes
	// ScoreFields lists the JSON fields of a [Score], for messages.
	ScoreFields = "exchange, name, value, label, explanation, source, id and time"
)

// ParseScore decodes one JSON object, and refuses unknown fields. The caller fills in its defaults, and then calls
// [Score.Validate]. The error names the field and the remedy, and matches [ErrInvalid].
func ParseScore(data []byte) (Score, error) {
	if len(data) > MaxScoreBytes {
		return Score{}, Invalidf("the score exceeds %d bytes: shorten its explanation to %d",
			MaxScoreBytes, MaxExplanationBytes)
	}
	if !json.Valid(data) || bytes.TrimSpace(data)[0] != '{' {
		return Score{}, Invalidf(`a score must be one JSON object, such as {"exchange":"ID","name":"helpful","value":1}`)
	}

	var score Score
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&score)
	if err == nil {
		return score, nil
	}
	if field, isUnknown := strings.CutPrefix(err.Error(), "json: unknown field "); isUnknown {
		return Score{}, Invalidf("unknown field %.100s: a score has %s", field, ScoreFields)
	}
	mismatch, isMismatch := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case isMismatch && mismatch.Field == "value":
		return Score{}, Invalidf("invalid value: must be a number, such as 1 or 0.5; give a text as label")
	case isMismatch && mismatch.Type.Kind() == reflect.String:
		return Score{}, Invalidf("invalid %s: must be a string", mismatch.Field)
	default: // Only the time has a decoder of its own.
		return Score{}, Invalidf("invalid time: must be an RFC 3339 timestamp, such as 2026-12-21T14:00:00Z")
	}
}
