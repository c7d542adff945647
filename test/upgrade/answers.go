/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// renamedKeys maps the JSON keys of earlier commits to today's. Each needs an upgrade step in CHANGELOG.md.
var renamedKeys = map[string]string{"agent": "agent_instance"}

// volatileKeys are the JSON keys whose values are prose, or depend on the time of the question.
var volatileKeys = []string{"warnings", "since", "until", "counted_until", "lost_events_counted_until"}

// Answers holds what a build says about stored data. A key is a question, followed by the path to one value of its answer.
type Answers map[string]string

// add splits decoded JSON into its values. It leaves out blank ones, which mean NULL.
func (a Answers) add(path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for key, member := range value {
			if current, isRenamed := renamedKeys[key]; isRenamed {
				key = current
			}
			if !slices.Contains(volatileKeys, key) {
				a.add(path+" / "+key, member)
			}
		}
	case []any:
		a[path+" / length"] = fmt.Sprint(len(value))
		for i, element := range value {
			a.add(fmt.Sprint(path, " / ", i), element)
		}
	case nil:
	default:
		if text := fmt.Sprint(value); strings.TrimSpace(text) != "" {
			a[path] = text
		}
	}
}

// UnmarshalJSON reads the answers in a fixture, whose keys may since have been renamed or become volatile.
func (a *Answers) UnmarshalJSON(content []byte) error {
	var recorded map[string]string
	if err := json.Unmarshal(content, &recorded); err != nil {
		return err
	}
	*a = Answers{}
	for path, value := range recorded {
		keys := strings.Split(path, " / ")
		for i, key := range keys {
			keys[i] = cmp.Or(renamedKeys[key], key)
		}
		if !slices.ContainsFunc(keys, func(key string) bool { return slices.Contains(volatileKeys, key) }) {
			(*a)[strings.Join(keys, " / ")] = value
		}
	}
	return nil
}

// AssertKept checks that this checkout says all that an earlier commit has said about the same data. It may add to that.
func (a Answers) AssertKept(t *testing.T, earlier Answers) {
	t.Helper()
	a.assertSame(t, earlier, slices.Sorted(maps.Keys(earlier)), "before")
}

// AssertEqual checks that this checkout answers for the data of an earlier commit as for its own copy of that traffic.
func (a Answers) AssertEqual(t *testing.T, own Answers) {
	t.Helper()
	all := maps.Clone(a)
	maps.Copy(all, own)
	a.assertSame(t, own, slices.Sorted(maps.Keys(all)), "for data of this checkout")
}

func (a Answers) assertSame(t *testing.T, want Answers, keys []string, origin string) {
	t.Helper()
	const maxShown = 20
	if len(keys) == 0 {
		t.Fatal("there are no answers to compare")
	}
	keys = slices.DeleteFunc(keys, func(key string) bool { return a[key] == want[key] })
	for _, key := range keys[:min(len(keys), maxShown)] {
		t.Errorf("%s:\n got %.400q\nwant %.400q, as %s", key, a[key], want[key], origin)
	}
	if len(keys) > maxShown {
		t.Errorf("%d more answers differ", len(keys)-maxShown)
	}
}

// decodeObjects decodes a sequence of JSON objects.
func decodeObjects(t *testing.T, text string) (objects []map[string]any) {
	t.Helper()
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	for decoder.More() {
		var object map[string]any
		must(t, decoder.Decode(&object))
		objects = append(objects, object)
	}
	return objects
}
