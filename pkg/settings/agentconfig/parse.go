/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

const (
	referenceURL = "https://github.com/sidenote-dev/sidenote/blob/main/docs/reference/pod.md#settings"
	// maxUnknownFields is the maximum number of unknown fields that Override reports.
	maxUnknownFields = 8
)

// printableKey matches the part of a key that an error may show. Without a space after the colon, as in
// {url:http://user:secret@host}, YAML takes the value for a part of the key.
var printableKey = regexp.MustCompile(`^[\w.-]{0,40}:?`)

// ParseSettings is like Override for empty settings, but does not list the unknown fields.
func ParseSettings(settingsYAML []byte) (Settings, error) {
	settings, _, err := Settings{}.Override(settingsYAML)
	return settings, err
}

// Override decodes a Document over a copy of s, and validates the result. Attributes are added to those of s.
//
// An unknown field is not an error, but under redact it turns off bodies. unknownFields has a message with a suggested
// fix for each, up to maxUnknownFields. An error names the field and its expected format, and includes no value that
// could be a secret. Even after an error, the result has the fields that could be decoded.
func (s Settings) Override(settingsYAML []byte) (_ Settings, unknownFields []string, _ error) {
	return new(s.document(nil)).decode(settingsYAML, s)
}

// decode is the one place where YAML becomes Settings. It overrides d, and takes from base what a Document cannot hold.
func (d *Document) decode(settingsYAML []byte, base Settings) (_ Settings, unknownFields []string, _ error) {
	var root yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(settingsYAML))
	if err := decoder.Decode(&root); err != nil && !errors.Is(err, io.EOF) {
		// The errors of package yaml are never wrapped, because they may quote the input.
		return Settings{}, nil, errors.New("must be valid YAML, such as {payload: None}")
	}
	var fields fieldDecoder
	err := fields.decode(&root, reflect.ValueOf(d).Elem(), nil)
	d.undoSkew(fields.hasUnknownRule, err == nil)
	settings := d.applyTo(base)
	if err != nil {
		return settings, fields.unknownFields, err
	}

	// Reject input after the first YAML document, or "{service: chat}, payload: None" would silently lose a field.
	for {
		var rest any
		err := decoder.Decode(&rest)
		if errors.Is(err, io.EOF) {
			return settings, fields.unknownFields, cmp.Or(d.validateRedact(), settings.Validate())
		}
		if err != nil || rest != nil {
			return settings, fields.unknownFields,
				errors.New("must be one map with all fields, such as {service: chat, payload: None}")
		}
	}
}

// ParseRedact decodes and validates the value of the field redact, given as YAML. An unknown field is an error. Rules
// that fail [RedactSources.CheckLimits] are returned unvalidated, because [Settings.Restrict] turns them into a ban.
func ParseRedact(rulesYAML []byte) (Redact, error) {
	const indent = "\n  "
	var d Document
	_, unknownFields, err := d.decode([]byte("redact:"+indent+strings.ReplaceAll(string(rulesYAML), "\n", indent)), Settings{})
	if (RedactSources{d.Redact}).CheckLimits() != nil {
		return d.Redact, nil
	}
	if err == nil && len(unknownFields) > 0 {
		err = errors.New(strings.Join(unknownFields, "; "))
	}
	if err != nil {
		return Redact{}, fmt.Errorf("must be rules such as {fields: [salary], values: [email]}: %w", err)
	}
	return d.Redact, nil
}

// fieldDecoder decodes settings, and records the fields that it does not know.
type fieldDecoder struct {
	unknownFields []string
	// hasUnknownRule is true if any of them is under redact, however many there are.
	hasUnknownRule bool
}

// decode stores node in target, which is the field of Document at path.
func (d *fieldDecoder) decode(node *yaml.Node, target reflect.Value, path []string) error {
	if node.ShortTag() == "!!null" {
		return nil
	}
	if target.Kind() == reflect.Pointer {
		target.Set(reflect.New(target.Type().Elem()))
		target = target.Elem()
	}

	var children map[string]yaml.Node
	var isValid bool
	switch {
	case target.Kind() == reflect.Struct, target.Type() == reflect.TypeFor[map[string]metadata.Source]():
		isValid = node.Decode(&children) == nil
	case target.Kind() == reflect.Int32 && node.ShortTag() != "!!int": // Package yaml would truncate a scale of 0.5.
	case target.Kind() == reflect.Float64:
		// Accept a quoted percentage too, as in the CRDs. Reject 0, which would be read as unset and so as 100 percent.
		var text string
		_ = node.Decode(&text) // On an error, text stays empty, which is not a number.
		number, err := strconv.ParseFloat(text, 64)
		isValid = err == nil && number > 0
		target.SetFloat(number)
	default:
		isValid = node.Decode(target.Addr().Interface()) == nil
	}
	if !isValid && len(path) == 0 {
		return errors.New("must be a map without repeated fields, such as {payload: None}")
	}
	if !isValid {
		return fmt.Errorf("%s: must be %s", strings.Join(path, "."), describeForm(target.Type()))
	}

	var errs []error
	for _, key := range slices.Sorted(maps.Keys(children)) {
		fieldPath := slices.Concat(path, []string{printableKey.FindString(key)})
		if sources, isSources := target.Addr().Interface().(*map[string]metadata.Source); isSources {
			var source metadata.Source
			errs = append(errs, d.decode(new(children[key]), reflect.ValueOf(&source).Elem(), fieldPath))
			put(sources, key, source)
			continue
		}
		if index, isKnown := fieldIndexes(target.Type())[key]; isKnown {
			errs = append(errs, d.decode(new(children[key]), target.Field(index), fieldPath))
			continue
		}
		d.hasUnknownRule = d.hasUnknownRule || (len(path) > 0 && path[0] == "redact")
		if len(d.unknownFields) < maxUnknownFields {
			d.unknownFields = append(d.unknownFields,
				fmt.Sprintf("unknown field %q (%s)", strings.Join(fieldPath, "."), suggestField(key, target.Type())))
		}
	}
	return errors.Join(errs...)
}

// IsAllowedInURL reports whether the URL of KServe's logger may set the field of Document with this YAML name.
func IsAllowedInURL(name string) bool {
	settingsType := reflect.TypeFor[Document]()
	index, isKnown := fieldIndexes(settingsType)[name]
	return isKnown && settingsType.Field(index).Tag.Get("url") == "yes"
}

// indexesByType caches the results of fieldIndexes, because reading the tags costs more than parsing a document.
var indexesByType sync.Map

// fieldIndexes maps the YAML names of a struct's fields to their indexes. The caller must not change the result.
func fieldIndexes(structType reflect.Type) map[string]int {
	if indexes, isCached := indexesByType.Load(structType); isCached {
		return indexes.(map[string]int)
	}
	indexes := make(map[string]int)
	for i := range structType.NumField() {
		if name, _, _ := strings.Cut(structType.Field(i).Tag.Get("yaml"), ","); name != "-" {
			indexes[name] = i
		}
	}
	indexesByType.Store(structType, indexes)
	return indexes
}

func describeForm(fieldType reflect.Type) string {
	if fieldType == reflect.TypeFor[time.Duration]() {
		return "a duration, such as 200ms or 1m30s"
	}
	switch fieldType.Kind() {
	case reflect.Struct:
		return "a map with any of " + strings.Join(slices.Sorted(maps.Keys(fieldIndexes(fieldType))), ", ")
	case reflect.Map:
		return "a map of attributes, as in metadata: {team: risk} or headers: {userid: X-User}"
	case reflect.Slice:
		return "a list of strings"
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Float64:
		return "a number greater than 0"
	default:
		return "an integer"
	}
}

// suggestField says what to write instead of a key that the struct parent lacks.
func suggestField(key string, parent reflect.Type) string {
	for name := range fieldIndexes(parent) {
		if strings.EqualFold(name, key) {
			return "write " + name
		}
	}
	switch {
	case parent != reflect.TypeFor[Document]():
		return "write " + describeForm(parent)
	// Users may copy the following keys from a custom resource, but Document has no fields with these names.
	case key == "logger":
		return "write its fields at the top level, as in {payload: None}"
	case key == "url":
		return "write sink: {url: URL}"
	case key == "metadataAnnotations":
		return "write the values, as in metadata: {team: risk}"
	default:
		return "see " + referenceURL
	}
}
