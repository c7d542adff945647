/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	yamlv3 "go.yaml.in/yaml/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

var (
	// manifestExtensions are the files that kubectl reads from a directory.
	manifestExtensions = []string{".yaml", ".yml", ".json"}
	// yamlErrorPattern extracts the line number and the message from an error of the YAML parsers.
	yamlErrorPattern = regexp.MustCompile(`line (\d+): (.*)`)
)

// object is a Kubernetes object together with its position in a file.
type object struct {
	APIVersion string            `json:"apiVersion"`
	Kind       string            `json:"kind"`
	Metadata   metav1.ObjectMeta `json:"metadata"`
	Spec       json.RawMessage   `json:"spec"`

	// unstructured is the whole object as decoded by encoding/json, for schema validation.
	unstructured any
	document     yamlDocument
	// syntaxTree has the line number of each field, relative to the document.
	syntaxTree *yamlv3.Node
}

// yamlDocument is one document of a YAML file.
type yamlDocument struct {
	filename string
	// lineOffset is the number of lines in the file before the document.
	lineOffset int
	content    []byte
}

// String returns the kind and the name.
func (o *object) String() string {
	return o.Kind + " " + o.Metadata.Name
}

// fieldError prefixes an error with the file, line and path of a field. Each element of path is a field name or a list
// index. An empty path refers to the whole object.
func (o *object) fieldError(path []string, err error) error {
	line := o.document.lineOffset + findLine(o.syntaxTree, path)
	if len(path) == 0 {
		return fmt.Errorf("%s:%d: %w", o.document.filename, line, err)
	}
	return fmt.Errorf("%s:%d: %s: %w", o.document.filename, line, joinFieldPath(path), err)
}

// joinFieldPath is the inverse of splitFieldPath.
func joinFieldPath(path []string) string {
	var joined strings.Builder
	for _, element := range path {
		if _, err := strconv.Atoi(element); err == nil {
			joined.WriteString("[" + element + "]")
		} else {
			joined.WriteString("." + element)
		}
	}
	return strings.TrimPrefix(joined.String(), ".")
}

// findLine returns the line of a field. If the field does not exist, it returns the line of its closest ancestor.
func findLine(node *yamlv3.Node, path []string) int {
	line := node.Line
	for _, element := range path {
		child, childLine := findChild(node, element)
		if child == nil {
			break
		}
		node, line = child, childLine
	}
	return line
}

// findChild returns a value of a mapping with the line of its key, or an item of a sequence with its line. It returns
// nil if there is no such child.
func findChild(node *yamlv3.Node, keyOrIndex string) (child *yamlv3.Node, line int) {
	switch node.Kind {
	case yamlv3.MappingNode:
		// Content alternates between keys and values.
		for i := 0; i+1 < len(node.Content); i += 2 {
			if key := node.Content[i]; key.Value == keyOrIndex {
				return node.Content[i+1], key.Line
			}
		}
	case yamlv3.SequenceNode:
		if i, err := strconv.Atoi(keyOrIndex); err == nil && i < len(node.Content) {
			return node.Content[i], node.Content[i].Line
		}
	}
	return nil, 0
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
	content, err := os.ReadFile(filename)
	if err != nil {
		return nil, err
	}

	var objects []*object
	var errs []error
	for _, document := range splitDocuments(filename, string(content)) {
		obj, err := document.parse()
		errs = append(errs, err)
		if obj != nil {
			objects = append(objects, obj)
		}
	}
	return objects, errors.Join(errs...)
}

// splitDocuments splits a file at its "---" separators. Unlike a YAML decoder, this can continue after a syntax error.
func splitDocuments(filename, content string) []yamlDocument {
	var documents []yamlDocument
	current := yamlDocument{filename: filename}
	lineNumber := 0
	for line := range strings.Lines(content) {
		lineNumber++
		if strings.HasPrefix(line, "---") {
			documents = append(documents, current)
			current = yamlDocument{filename: filename, lineOffset: lineNumber}
			continue
		}
		current.content = append(current.content, line...)
	}
	return append(documents, current)
}

// parse returns the object in the document, or nil if the document is empty.
func (d yamlDocument) parse() (*object, error) {
	// The document is parsed twice. yaml.v3 provides line numbers. sigs.k8s.io/yaml provides the values as kubectl
	// reads them, where an unquoted "yes" is a boolean.
	var root yamlv3.Node
	if err := yamlv3.Unmarshal(d.content, &root); err != nil {
		return nil, d.syntaxError(err)
	}
	if len(root.Content) == 0 {
		return nil, nil
	}
	objectJSON, err := yaml.YAMLToJSONStrict(d.content)
	if err != nil {
		return nil, d.syntaxError(err)
	}

	obj := &object{document: d, syntaxTree: root.Content[0]}
	if err := json.Unmarshal(objectJSON, &obj.unstructured); err != nil {
		return nil, obj.fieldError(nil, err)
	}
	if obj.unstructured == nil {
		return nil, nil
	}
	if err := baseObjectSchema.validate(obj); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(objectJSON, obj); err != nil {
		return nil, obj.fieldError(nil, err)
	}
	return obj, nil
}

// syntaxError converts a parser error, whose line number is relative to the document, to "FILE:LINE: MESSAGE".
func (d yamlDocument) syntaxError(err error) error {
	match := yamlErrorPattern.FindStringSubmatch(err.Error())
	if match == nil {
		return fmt.Errorf("%s:%d: %w", d.filename, d.lineOffset+1, err)
	}
	line, _ := strconv.Atoi(match[1])
	return fmt.Errorf("%s:%d: %s", d.filename, d.lineOffset+line, match[2])
}
