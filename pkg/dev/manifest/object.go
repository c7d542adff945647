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
	"sigs.k8s.io/yaml"
)

// object is one object of a file.
type object struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Metadata   struct {
		Name        string            `json:"name"`
		Namespace   string            `json:"namespace"`
		Annotations map[string]string `json:"annotations"`
		Labels      map[string]string `json:"labels"`
	} `json:"metadata"`
	Spec json.RawMessage `json:"spec"`

	// content is the whole object, as a decoder of JSON has it.
	content any
	// The object stands after so many lines of the file, and tree knows the lines in it.
	file  string
	lines int
	tree  *yamlv3.Node
}

// String names the object as kubectl does.
func (o *object) String() string { return o.Kind + " " + o.Metadata.Name }

// errorAt returns an error about a field, with the file and the line of the field.
// A part of the path is a member's name or an element's index.
func (o *object) errorAt(path []string, err error) error {
	field := ""
	for _, part := range path {
		if _, notAnIndex := strconv.Atoi(part); notAnIndex == nil {
			field += "[" + part + "]"
		} else {
			field += "." + part
		}
	}
	if field = strings.TrimPrefix(field, "."); field != "" {
		field += ": "
	}
	return fmt.Errorf("%s:%d: %s%w", o.file, o.lines+lineOf(o.tree, path), field, err)
}

// lineOf returns the line of a field, or of the nearest field around it.
func lineOf(node *yamlv3.Node, path []string) int {
	line := node.Line
	for _, part := range path {
		var next *yamlv3.Node
		switch node.Kind {
		case yamlv3.MappingNode:
			for i := 0; i+1 < len(node.Content); i += 2 {
				if node.Content[i].Value == part {
					line, next = node.Content[i].Line, node.Content[i+1]
				}
			}
		case yamlv3.SequenceNode:
			if i, err := strconv.Atoi(part); err == nil && i < len(node.Content) {
				next = node.Content[i]
				line = next.Line
			}
		}
		if next == nil {
			break
		}
		node = next
	}
	return line
}

// readObjects reads the objects of files, and of the files in folders as kubectl does:
// those that end in .yaml, .yml or .json, but not those of folders within.
func readObjects(paths []string) (objects []*object, err error) {
	var errs []error
	for _, path := range paths {
		files, err := filesOf(path)
		if err != nil {
			errs = append(errs, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			inFile, err := parse(file, string(text))
			objects, errs = append(objects, inFile...), append(errs, err)
		}
	}
	return objects, errors.Join(errs...)
}

func filesOf(path string) (files []string, err error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return []string{path}, nil // To read it says what is wrong.
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if !entry.IsDir() && slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(entry.Name())) {
			files = append(files, filepath.Join(path, entry.Name()))
		}
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s: has no YAML files: name the folder that has them", path)
	}
	return files, nil
}

// parse reads the documents of a file. Those after a broken one are read, too.
func parse(file, text string) (objects []*object, err error) {
	var errs []error
	begin, document := 0, strings.Builder{}
	end := func() {
		if o, err := parseOne(file, begin, document.String()); err != nil {
			errs = append(errs, err)
		} else if o != nil {
			objects = append(objects, o)
		}
		document.Reset()
	}
	line := 0
	for text := range strings.Lines(text) {
		line++
		if strings.HasPrefix(text, "---") {
			end()
			begin = line
			continue
		}
		document.WriteString(text)
	}
	end()
	return objects, errors.Join(errs...)
}

var syntaxErrorLine = regexp.MustCompile(`line (\d+): (.*)`)

// syntaxError moves the line of a parser's error to the place where it is looked for.
func syntaxError(file string, lines int, err error) error {
	found := syntaxErrorLine.FindStringSubmatch(err.Error())
	if found == nil {
		return fmt.Errorf("%s:%d: %w", file, lines+1, err)
	}
	line, _ := strconv.Atoi(found[1])
	return fmt.Errorf("%s:%d: %s", file, lines+line, found[2])
}

// parseOne reads a document that stands after so many lines of its file. It returns
// nil for one without content.
func parseOne(file string, lines int, text string) (*object, error) {
	// This parser knows lines, and the other one is kubectl's, for which yes is a
	// Boolean.
	var tree yamlv3.Node
	if err := yamlv3.Unmarshal([]byte(text), &tree); err != nil {
		return nil, syntaxError(file, lines, err)
	}
	if len(tree.Content) == 0 {
		return nil, nil
	}
	o := &object{file: file, lines: lines, tree: tree.Content[0]}
	content, err := yaml.YAMLToJSONStrict([]byte(text))
	if err != nil {
		return nil, syntaxError(file, lines, err)
	}
	if err := json.Unmarshal(content, &o.content); err != nil {
		return nil, o.errorAt(nil, err)
	}
	if o.content == nil {
		return nil, nil
	}
	if err := checkMetadata(o); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(content, o); err != nil {
		return nil, o.errorAt(nil, err)
	}
	return o, nil
}
