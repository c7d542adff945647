/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"reflect"

	"k8s.io/apimachinery/pkg/util/json"
)

// mergeChanges is a three-way merge. original is generic JSON (maps, slices and scalars), before is the Go value that
// was decoded from it, and after is a modified copy of before. The result is original with only those modifications
// applied.
//
// Encoding after directly would drop fields that the Go type does not know, and would normalize values, for example
// the quantity "1000m" to "1".
func mergeChanges(original, before, after any) (any, error) {
	beforeJSON, err := toGenericJSON(before)
	if err != nil {
		return nil, err
	}
	afterJSON, err := toGenericJSON(after)
	if err != nil {
		return nil, err
	}
	return mergeValue(original, beforeJSON, afterJSON), nil
}

func toGenericJSON(value any) (any, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	var result any
	if err := json.Unmarshal(data, &result); err != nil {
		return nil, err
	}
	return result, nil
}

// mergeValue is mergeChanges for three generic JSON values.
func mergeValue(original, before, after any) any {
	if reflect.DeepEqual(before, after) {
		return original
	}

	switch after := after.(type) {
	case map[string]any:
		before, ok := before.(map[string]any)
		if !ok || hasDifferentName(before, after) {
			return after
		}
		originalObject, _ := original.(map[string]any)
		return mergeObject(originalObject, before, after)

	case []any:
		before, beforeIsList := before.([]any)
		originalList, originalIsList := original.([]any)
		if !beforeIsList || !originalIsList || len(originalList) != len(before) {
			return after
		}
		return mergeList(originalList, before, after)

	default:
		return after
	}
}

// hasDifferentName reports whether before has a name and after has another one. They are then different list items,
// such as two containers at the same index, and must not be merged.
func hasDifferentName(before, after map[string]any) bool {
	name := before["name"]
	return name != nil && name != "" && name != after["name"]
}

// mergeObject returns original, which may be nil, with the changes from before to after applied key by key.
func mergeObject(original, before, after map[string]any) map[string]any {
	result := make(map[string]any)

	// Keep every original field that was not removed.
	for key, value := range original {
		_, inBefore := before[key]
		_, inAfter := after[key]
		if inAfter || !inBefore {
			result[key] = value
		}
	}

	// Apply the fields that were added or changed.
	for key, afterValue := range after {
		beforeValue, inBefore := before[key]
		if !inBefore || !reflect.DeepEqual(beforeValue, afterValue) {
			result[key] = mergeValue(original[key], beforeValue, afterValue)
		}
	}
	return result
}

// mergeList returns original with the changes from before to after applied, pairing the items by index. original and
// before must have the same length.
func mergeList(original, before, after []any) []any {
	result := make([]any, len(after))
	for i := range after {
		if i < len(before) {
			result[i] = mergeValue(original[i], before[i], after[i])
		} else {
			result[i] = after[i]
		}
	}
	return result
}
