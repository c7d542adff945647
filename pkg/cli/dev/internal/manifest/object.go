/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"unicode"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

// manifestExtensions are the files that kubectl reads from a directory.
var manifestExtensions = []string{".yaml", ".yml", ".json"}

// object is a Kubernetes object in a file.
type object struct {
	APIVersion string            `json:"apiVersion"`
	Kind       string            `json:"kind"`
	Metadata   metav1.ObjectMeta `json:"metadata"`
	Spec       json.RawMessage   `json:"spec"`

	filename string
	// namespace is the metadata of the object's Namespace. It has only default labels unless a file has that too.
	namespace metav1.ObjectMeta
}

// String returns the kind and the name.
func (o *object) String() string {
	return o.Kind + " " + o.Metadata.Name
}

// fieldError prefixes an error with the file, the object and the path of a field.
func (o *object) fieldError(path string, err error) error {
	return fmt.Errorf("%s: %s: %s: %w", o.filename, o, path, explainTypeError(err))
}

// explainTypeError rewords an error about a value of the wrong type, because the decoder describes it with the names
// of Go types. It returns other errors unchanged.
func explainTypeError(err error) error {
	mismatch, isMismatch := errors.AsType[*json.UnmarshalTypeError](err)
	if !isMismatch {
		return err
	}

	var problem string
	switch kind := mismatch.Type.Kind(); {
	case kind == reflect.String && (mismatch.Value == "array" || mismatch.Value == "object"):
		problem = "must be a string"
	case kind == reflect.String:
		problem = "must be a string: put the value in quotes"
	case kind == reflect.Bool:
		problem = "must be true or false, without quotes"
	case kind == reflect.Slice:
		problem = "must be a list, such as [a, b]"
	case kind == reflect.Struct, kind == reflect.Map:
		problem = "must be an object, such as {key: value}"
	case reflect.Zero(mismatch.Type).CanInt():
		problem = fmt.Sprintf("must be an integer of at most %d bits, without quotes", mismatch.Type.Bits())
	default:
		return err
	}

	// The path includes the names of embedded Go structs. Unlike the names of fields, they begin with a capital.
	path := slices.DeleteFunc(strings.Split(mismatch.Field, "."), func(name string) bool {
		return name == "" || unicode.IsUpper(rune(name[0]))
	})
	if len(path) == 0 {
		return errors.New(problem)
	}
	return fmt.Errorf("%s: %s", strings.Join(path, "."), problem)
}

// decodeStrict decodes the value of the field at path into target, and rejects the fields that target lacks. It allows
// any field in the children that partialFields names, which dev reads only in part, or not at all.
func (o *object) decodeStrict(path string, value json.RawMessage, target any, partialFields ...string) error {
	unknownFields, err := kjson.UnmarshalStrict(value, target, kjson.DisallowUnknownFields)
	if err != nil {
		return o.fieldError(path, err)
	}
	var errs []error
	for _, unknown := range unknownFields {
		var child string
		if fieldErr, hasPath := errors.AsType[kjson.FieldError](unknown); hasPath {
			child, _, _ = strings.Cut(fieldErr.FieldPath(), ".")
		}
		if !slices.Contains(partialFields, child) {
			errs = append(errs, o.fieldError(path, unknown))
		}
	}
	return errors.Join(errs...)
}

// readObjects reads the objects from files and directories. It continues after an error, so that all problems can be
// reported at once, and returns the valid objects together with the error.
func readObjects(paths []string) ([]*object, error) {
	var objects []*object
	var errs []error
	for _, path := range paths {
		filenames, err := listManifestFiles(path)
		errs = append(errs, err)
		for _, filename := range filenames {
			fileObjects, err := readFile(filename)
			objects = append(objects, fileObjects...)
			errs = append(errs, err)
		}
	}
	return objects, errors.Join(errs...)
}

// listManifestFiles returns the manifests in a directory. If path is not a directory, it returns path itself. A missing
// file is reported later, when it is read.
func listManifestFiles(path string) ([]string, error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return []string{path}, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}

	var filenames []string
	for _, entry := range entries {
		if !entry.IsDir() && slices.Contains(manifestExtensions, filepath.Ext(entry.Name())) {
			filenames = append(filenames, filepath.Join(path, entry.Name()))
		}
	}
	if len(filenames) == 0 {
		return nil, fmt.Errorf("%s: directory has no .yaml, .yml or .json files (subdirectories are not read)", path)
	}
	return filenames, nil
}

// readFile returns the valid objects in a file, and the errors of the invalid ones.
func readFile(filename string) ([]*object, error) {
	file, err := os.Open(filename)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	var objects []*object
	var errs []error
	documents := utilyaml.NewYAMLReader(bufio.NewReader(file))
	for number := 1; ; number++ {
		document, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return objects, errors.Join(errs...)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", filename, err)
		}

		obj, err := parseObject(document)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: document %d: %w", filename, number, err))
		}
		if obj != nil {
			obj.filename = filename
			objects = append(objects, obj)
		}
	}
}

// parseObject returns the object in a YAML document, or nil if the document is empty.
func parseObject(document []byte) (*object, error) {
	// Convert to JSON first. yaml.Unmarshal would accept a number or a bare yes as an annotation, unlike a cluster.
	objectJSON, err := yaml.YAMLToJSONStrict(document)
	if err != nil {
		return nil, err
	}
	var obj *object
	if err := json.Unmarshal(objectJSON, &obj); err != nil {
		return nil, explainTypeError(err)
	}
	if obj != nil && (obj.APIVersion == "" || obj.Kind == "") {
		return nil, errors.New("must have an apiVersion and a kind")
	}
	return obj, nil
}
