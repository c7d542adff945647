/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/parquet-go/parquet-go"
)

func glob(elements ...string) []string {
	paths, _ := filepath.Glob(filepath.Join(elements...)) // The patterns are valid.
	return paths
}

func requestsDir(dir string) string {
	return filepath.Join(dir, "requests")
}

func parquetFiles(dir string) []string {
	return glob(requestsDir(dir), "*", "*.parquet")
}

// tableMegabytes returns the size of what a table keeps for good: the Parquet files.
func tableMegabytes(dir string) float64 {
	return megabytes(requestsDir(dir))
}

// megabytes sums the sizes of the files below some directories.
func megabytes(dirs ...string) float64 {
	var total int64
	for _, dir := range dirs {
		_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil && !info.IsDir() {
				total += info.Size()
			}
			return nil
		})
	}
	return float64(total) / 1e6
}

// countRows counts the rows in the readable Parquet files of a table.
func countRows(dir string) int64 {
	var rows int64
	for _, path := range parquetFiles(dir) {
		rows += countFileRows(path)
	}
	return rows
}

func countFileRows(path string) int64 {
	file, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return 0
	}
	footer, err := parquet.OpenFile(file, info.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return 0
	}
	return footer.NumRows()
}
