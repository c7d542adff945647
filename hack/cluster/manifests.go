/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

// manifestSource is a directory of upstream manifests in a Go module that third_party pins.
type manifestSource struct {
	module string
	dir    string
	// exclude lists the base names of files and subdirectories to skip. A name that matches nothing
	// is an error.
	exclude []string
}

// read concatenates the YAML files under the source's directory into one multi-document manifest.
func (s manifestSource) read(moduleFS fs.FS) (string, error) {
	exclusionMatched := map[string]bool{}
	for _, name := range s.exclude {
		exclusionMatched[name] = false
	}

	var documents []string
	err := fs.WalkDir(moduleFS, s.dir, func(filePath string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		baseName := path.Base(filePath)

		// The CRDs in resources/ are never excluded. Some have the same file name as an excluded
		// Deployment.
		_, isExcluded := exclusionMatched[baseName]
		if isExcluded && !strings.Contains(filePath, "/resources/") {
			exclusionMatched[baseName] = true
			if entry.IsDir() {
				return fs.SkipDir
			}
			return nil
		}

		isManifest := !entry.IsDir() && path.Ext(baseName) == ".yaml" && baseName != "kustomization.yaml"
		if !isManifest {
			return nil
		}
		data, err := fs.ReadFile(moduleFS, filePath)
		if err != nil {
			return err
		}
		documents = append(documents, strings.TrimSpace(string(data)))
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("read manifests of %s: %w", s.module, err)
	}

	for name, matched := range exclusionMatched {
		if !matched {
			return "", fmt.Errorf("exclusion %q matches nothing in %s/%s", name, s.module, s.dir)
		}
	}
	return joinDocuments(documents), nil
}

var documentSeparator = regexp.MustCompile(`(?m)^---\s*$`)

func joinDocuments(documents []string) string {
	return strings.Join(documents, "\n---\n") + "\n"
}

// splitCRDs separates the CustomResourceDefinitions in a manifest, which must be applied first, from
// all other resources.
func splitCRDs(manifest string) (crds, resources string) {
	var crdDocuments, resourceDocuments []string
	for _, document := range documentSeparator.Split(manifest, -1) {
		document = strings.TrimSpace(document)
		if document == "" {
			continue
		}
		if strings.Contains("\n"+document, "\nkind: CustomResourceDefinition") {
			crdDocuments = append(crdDocuments, document)
		} else {
			resourceDocuments = append(resourceDocuments, document)
		}
	}
	return joinDocuments(crdDocuments), joinDocuments(resourceDocuments)
}
