/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// declarations returns the top-level declarations below a directory, outside tests.
func declarations(t *testing.T, root string) (all []ast.Decl) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err == nil {
			all = append(all, file.Decls...)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// TestSidecarUsesEveryFunction keeps the inference table's code out of the logger. It follows names instead of types, so
// it misses a function that shares its name with one that is used.
func TestSidecarUsesEveryFunction(t *testing.T) {
	pending := append(declarations(t, "../agent"), declarations(t, "../settings")...)
	unused := map[string][]ast.Decl{}
	for _, declaration := range declarations(t, ".") {
		if function, isFunction := declaration.(*ast.FuncDecl); isFunction && function.Name.Name != "init" {
			unused[function.Name.Name] = append(unused[function.Name.Name], function)
		} else {
			pending = append(pending, declaration)
		}
	}
	for i := 0; i < len(pending); i++ {
		for node := range ast.Preorder(pending[i]) {
			if identifier, isIdentifier := node.(*ast.Ident); isIdentifier {
				pending = append(pending, unused[identifier.Name]...)
				delete(unused, identifier.Name)
			}
		}
	}
	for name := range unused {
		t.Errorf("the sidecar does not use %s: move it under pkg/inferencetable", name)
	}
}
