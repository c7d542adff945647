/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package jsonview

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
)

func TestDropRepeatedKeys(t *testing.T) {
	deep := strings.Repeat(`{"a":`, 2*maxRepeatDepth) + "1" + strings.Repeat("}", 2*maxRepeatDepth)
	for text, want := range map[string]string{
		`{"a":1, "b":2, "a":3}`:                  `{"b":2, "a":3}`,
		`{"a":{"b":1,"b":2},"\u0061":[{"c":1}]}`: `{"\u0061":[{"c":1}]}`,
		`[{"a":NaN,"a":1},{"a":2}]`:              `[{"a":1},{"a":2}]`,
		`{"a":1,"a":2}` + "\n" + `{"a":3,"a":4}`: `{"a":2}` + "\n" + `{"a":4}`,
		`{"a":1,"a":{"b":1,"b":"cu`:              `{"a":{"b":"cu`,
		`{"a":1,"b":` + deep + `,"a":2}`:         `{"b":` + deep + `,"a":2}`,
		// These stay as they are.
		`{"a":1,"A":2,"b":{"a":"a"}}`:          "",
		`{"a":"{\"b\":1,\"b\":2}"}`:            "",
		`text {"a":1,"a":2}`:                   "",
		"{}\x0d\x00\x00\x00" + `{"a":1,"a":2}`: "",
	} {
		data := []byte(text)
		got := DropRepeatedKeys(data)
		if want == "" && (len(got) != len(data) || &got[0] != &data[0]) {
			t.Errorf("%s: got %s, want the same bytes without a copy", text, got)
		}
		if (want != "" && string(got) != want) || string(data) != text {
			t.Errorf("%s: got %s and left %s, want %s", text, got, data, want)
		}
	}
}

// randomJSON has few keys in several spellings, and strings that resemble its structure.
func randomJSON(random *rand.Rand, depth int) string {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	kind := random.IntN(4)
	if depth == 0 || kind == 0 {
		return pick(`1`, `null`, `"ab"`, `"\\"`, `"\"ab\":"`, `"},"`, `":"`, `[1,2,3,4,5,6,7,8,9,10,11,12]`)
	}
	var members []string
	for range random.IntN(5) {
		key := ""
		if kind > 1 {
			key = pick(`"ab"`, `"ab"`, `"\u0061b"`, `"a\u0062"`, `"Ab"`, `"\"ab"`, `"x:ab"`, `"c"`) + pick(":", " :\n")
		}
		members = append(members, key+randomJSON(random, depth-1))
	}
	if kind > 1 {
		return "{" + strings.Join(members, pick(",", ", ")) + pick("}", " }")
	}
	return "[" + strings.Join(members, ",") + "]"
}

// encoding/json is the oracle, because it keeps the last value in a map.
func TestLastValueWins(t *testing.T) {
	unmarshal := func(text string) (value any) {
		if err := json.Unmarshal([]byte(text), &value); err != nil && text != "" {
			t.Fatalf("%s: %v", text, err)
		}
		return value
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		text := randomJSON(random, 4)
		want, kept := unmarshal(text), DropRepeatedKeys([]byte(text))
		if !reflect.DeepEqual(gjson.ParseBytes(kept).Value(), want) || !reflect.DeepEqual(unmarshal(string(kept)), want) {
			t.Fatalf("%s: got %s", text, kept)
		}
		if again := DropRepeatedKeys(kept); !bytes.Equal(again, kept) {
			t.Fatalf("%s: %s still repeats a key", text, kept)
		}
		for _, path := range []string{"ab", "ab.ab", "ab.ab.ab"} {
			object, _ := want.(map[string]any)
			want = object["ab"]
			got := Lookup(gjson.Parse(text), path)
			if !reflect.DeepEqual(unmarshal(got.Raw), want) || (got.Exists() && !strings.HasPrefix(text[got.Index:], got.Raw)) {
				t.Fatalf("%s in %s: got %s at %d, want %v", path, text, got.Raw, got.Index, want)
			}
		}
		truncated := text[:random.IntN(len(text))] // It must not cause a panic.
		DropRepeatedKeys([]byte(truncated))
		Lookup(gjson.Parse(truncated), "ab.ab")
	}
}
