/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestMergeValue(t *testing.T) {
	// The field "unknown" stands for one that the Go type does not have. It appears only in the original JSON.
	tests := []struct{ name, original, before, after, want string }{{
		name:     "no change",
		original: `{"a": 1, "unknown": 2}`,
		before:   `{"a": 1}`,
		after:    `{"a": 1}`,
		want:     `{"a": 1, "unknown": 2}`,
	}, {
		name:     "no change keeps the original notation",
		original: `{"cpu": "1000m"}`,
		before:   `{"cpu": "1", "empty": {}}`,
		after:    `{"cpu": "1", "empty": {}}`,
		want:     `{"cpu": "1000m"}`,
	}, {
		name:     "field changed",
		original: `{"a": 1, "unknown": 2}`,
		before:   `{"a": 1}`,
		after:    `{"a": 3}`,
		want:     `{"a": 3, "unknown": 2}`,
	}, {
		name:     "field removed",
		original: `{"a": 1, "unknown": 2}`,
		before:   `{"a": 1}`,
		after:    `{}`,
		want:     `{"unknown": 2}`,
	}, {
		name:     "field removed that the original lacks",
		original: `{"unknown": 2}`,
		before:   `{"a": {}}`,
		after:    `{}`,
		want:     `{"unknown": 2}`,
	}, {
		name:     "field added to an object that the original lacks",
		original: `{"unknown": 2}`,
		before:   `{"a": {"x": 0}}`,
		after:    `{"a": {"x": 0, "b": 1}}`,
		want:     `{"unknown": 2, "a": {"b": 1}}`,
	}, {
		name:     "original is null",
		original: `null`,
		before:   `{"a": {}}`,
		after:    `{"a": {"b": 1}}`,
		want:     `{"a": {"b": 1}}`,
	}, {
		name:     "list item appended",
		original: `[{"name": "model", "unknown": 1}]`,
		before:   `[{"name": "model"}]`,
		after:    `[{"name": "model"}, {"name": "agent"}]`,
		want:     `[{"name": "model", "unknown": 1}, {"name": "agent"}]`,
	}, {
		name:     "list item removed",
		original: `[{"name": "model", "unknown": 1}, {"name": "agent"}]`,
		before:   `[{"name": "model"}, {"name": "agent"}]`,
		after:    `[{"name": "model"}]`,
		want:     `[{"name": "model", "unknown": 1}]`,
	}, {
		name:     "list item replaced by one with another name",
		original: `[{"name": "model", "unknown": 1}]`,
		before:   `[{"name": "model"}]`,
		after:    `[{"name": "other"}]`,
		want:     `[{"name": "other"}]`,
	}, {
		name:     "list item changed",
		original: `[{"name": "model", "unknown": 1, "a": 1}]`,
		before:   `[{"name": "model", "a": 1}]`,
		after:    `[{"name": "model", "a": 2}]`,
		want:     `[{"name": "model", "unknown": 1, "a": 2}]`,
	}, {
		name:     "original list is longer",
		original: `[1, 2]`,
		before:   `[1]`,
		after:    `[3]`,
		want:     `[3]`,
	}, {
		name:     "original list is shorter",
		original: `[]`,
		before:   `[1]`,
		after:    `[3]`,
		want:     `[3]`,
	}, {
		name:     "type changed",
		original: `{"a": "x"}`,
		before:   `{"a": 1}`,
		after:    `{"a": [1]}`,
		want:     `{"a": [1]}`,
	}}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			got := mergeValue(parseJSON(t, test.original), parseJSON(t, test.before), parseJSON(t, test.after))
			if diff := cmp.Diff(parseJSON(t, test.want), got); diff != "" {
				t.Errorf("unexpected result (-want, +got): %s", diff)
			}
		})
	}
}

func parseJSON(t *testing.T, document string) any {
	t.Helper()
	var value any
	if err := json.Unmarshal([]byte(document), &value); err != nil {
		t.Fatalf("parse %s: %v", document, err)
	}
	return value
}
