/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
)

func glob(elements ...string) []string {
	paths, _ := filepath.Glob(filepath.Join(elements...)) // The patterns are valid.
	return paths
}

// requestsDir returns where a table has its requests. The baseline is older than requests/, and its tables are below a
// directory with its name.
func requestsDir(dir string) string {
	if strings.Contains(filepath.ToSlash(dir), "/"+baseline+"/") {
		return dir
	}
	return filepath.Join(dir, "requests")
}

// dayDir returns a day's directory within the directory of the requests or of the scores.
func dayDir(dir string, day time.Time) string {
	return filepath.Join(dir, "day="+day.Format(time.DateOnly))
}

func parquetFiles(dir string) []string {
	return glob(requestsDir(dir), "day=*", "*.parquet")
}

// tableMegabytes returns the size of what a table keeps for good: the Parquet files.
func tableMegabytes(dir string) float64 {
	return megabytes(glob(requestsDir(dir), "day=*")...)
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
