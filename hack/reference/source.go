/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
)

// parseSpecs returns the top-level constant or type declarations of the package in a directory, in source order.
// T is *ast.ValueSpec or *ast.TypeSpec. Test files are skipped.
func parseSpecs[T ast.Spec](directory string) ([]T, error) {
	filenames, err := filepath.Glob(filepath.Join(directory, "*.go"))
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", directory, err)
	}

	var specs []T
	for _, filename := range filenames {
		if strings.HasSuffix(filename, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), filename, nil, parser.ParseComments)
		if err != nil {
			return nil, err
		}
		for _, declaration := range file.Decls {
			group, ok := declaration.(*ast.GenDecl)
			if !ok {
				continue
			}
			for _, spec := range group.Specs {
				if typed, ok := spec.(T); ok {
					specs = append(specs, typed)
				}
			}
		}
	}
	return specs, nil
}

// commentText returns a doc comment as a single line.
func commentText(comment *ast.CommentGroup) string {
	return strings.Join(strings.Fields(comment.Text()), " ")
}
