/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"
)

// numbers are the numbers of a list, or one. Texts has them as they were written, or "" for a binary float.
type numbers struct {
	values []float64
	texts  []string
}

// whole returns a number as it was written if it has no fraction, as an id.
func (n *numbers) whole(i int) string {
	if strings.ContainsAny(n.texts[i], ".eENI") {
		return ""
	}
	return n.texts[i]
}

// numbersIn returns the numbers of a value that has nothing else.
func numbersIn(value any) (n numbers, are bool) {
	if list, isList := value.([]any); isList {
		for _, element := range list {
			if !n.add(element) {
				return n, false
			}
		}
		return n, len(list) > 0
	}
	return n, n.add(value)
}

func (n *numbers) add(value any) bool {
	text := ""
	switch value := value.(type) {
	case json.Number:
		text = string(value)
	case float64:
		n.values, n.texts = append(n.values, value), append(n.texts, "")
		return true
	}
	float, err := strconv.ParseFloat(text, 64) // One that is too large is infinite.
	n.values, n.texts = append(n.values, float), append(n.texts, text)
	return err == nil || errors.Is(err, strconv.ErrRange)
}
