/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package jsonview_test

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// decode builds what json.Unmarshal would.
func decode(t *testing.T, value jsonview.Value) (decoded any) {
	switch {
	case value.IsObject():
		fields := map[string]any{}
		for key, field := range value.Fields() {
			fields[key.Str()] = decode(t, field)
		}
		return fields
	case value.IsArray():
		elements := []any{}
		for _, element := range value.Elements() {
			elements = append(elements, decode(t, element))
		}
		return elements
	case value.IsString():
		locator := jsonview.Locator{Content: value.Content()}
		if end := locator.Locate(len(value.Str())); end != len(value.Content()) {
			t.Errorf("the text of %s ends at %d", value.Raw(), end)
		}
		return value.Str()
	}
	_ = json.Unmarshal([]byte(value.Raw()), &decoded) // A malformed scalar is nil.
	return decoded
}

func TestTapeAgreesWithPackageJSON(t *testing.T) {
	const sample = `{"a" : [1, -2.5e+3, [[], {}], "x", [0.1, true], {"b": null}], "\u00e9\ud83d\udcde\ud83d": "long \"text\" \\ \n é",` +
		` "c": [[123456789012, 2], [3]], "": false}`
	damages := strings.Split(`"|\|,|}|]|{|[|0|e|.|-|:|u|`+"\n|\x01| ", "|")
	random := rand.New(rand.NewPCG(178, 1))
	tape := jsonview.NewTape()
	defer tape.Release()
	valid := 0
	for range 5000 {
		text := sample
		for range random.IntN(3) {
			at := 1 + random.IntN(len(text)-1)
			text = text[:at] + damages[random.IntN(len(damages))] + text[min(len(text), at+random.IntN(2)):]
		}
		if random.IntN(4) == 0 {
			text = text[:1+random.IntN(len(text))]
		}
		decode(t, tape.ReadLenient(text, 0)) // It must end.

		value, isValid := tape.Read(text, 0)
		if isValid && value.End() < len(text) {
			text = text[:value.End()]
		}
		if (isValid && !bodyparse.IsJSON(text)) || (!isValid && json.Valid([]byte(text))) {
			t.Fatalf("%q is valid: %t", text, isValid)
		}
		var want any
		if json.Unmarshal([]byte(text), &want) != nil || text != strings.ToValidUTF8(text, "") {
			continue
		}
		if valid++; !reflect.DeepEqual(decode(t, value), want) {
			t.Fatalf("%q: got %v, want %v", text, decode(t, value), want)
		}
	}
	if valid < 500 {
		t.Errorf("only %d texts were valid", valid)
	}
}

func TestLenientTapeFindsFieldsAfterAnError(t *testing.T) {
	tape := jsonview.NewTape()
	defer tape.Release()
	deep := strings.Repeat("[", 1000) + strings.Repeat("]", 1000)
	for _, broken := range []string{`1,`, `True`, "\"line\nbreak\"", `"\x"`, `[1,]`, `{"b"}`, `'c'`, deep} {
		text := `{"a":` + broken + `,"z":"last"}`
		if _, isValid := tape.Read(text, 0); isValid {
			t.Errorf("%.40s is valid", text)
		}
		if got := tape.ReadLenient(text, 0).Get("z").Str(); got != "last" {
			t.Errorf("%.40s: got %q", text, got)
		}
	}
}

func TestLenientTapeFindsWhatFollowsManyScalars(t *testing.T) {
	others := []string{`"a,]"`, `{"user":"ada"}`, `[1,"b"]`, `[2,3]`, `{}`}
	random := rand.New(rand.NewPCG(193, 1))
	tape := jsonview.NewTape()
	defer tape.Release()
	for range 200 {
		text := `{"list":[`
		for range 1 + random.IntN(4) {
			text += strings.Repeat("-0.25, ", random.IntN(1<<random.IntN(12))) + others[random.IntN(len(others))] + ","
		}
		text += strings.Repeat("1,", random.IntN(40)) + `null],"z":[4,5]}`
		var want any
		if err := json.Unmarshal([]byte(text), &want); err != nil {
			t.Fatal(err)
		}
		if got := decode(t, tape.ReadLenient(text, 0)); !reflect.DeepEqual(got, want) {
			t.Fatalf("%s: got %v", text, got)
		}
	}
}
