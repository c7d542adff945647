/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package score

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// maxFileBytes bounds --file, and with it the memory for a pipe, for one line, and for finding repeated scores.
const maxFileBytes = 256 << 20

var errFileTooLarge = fmt.Errorf("it exceeds %d MiB: divide the scores among several files", maxFileBytes>>20)

// makeRereadable returns the content of a regular file without reading it. A pipe is read into memory.
func makeRereadable(input io.Reader) (*io.SectionReader, error) {
	if file, isFile := input.(*os.File); isFile {
		info, statErr := file.Stat()
		offset, seekErr := file.Seek(0, io.SeekCurrent)
		if statErr == nil && seekErr == nil && info.Mode().IsRegular() {
			if info.Size()-offset > maxFileBytes {
				return nil, errFileTooLarge
			}
			return io.NewSectionReader(file, offset, info.Size()-offset), nil
		}
	}
	data, err := io.ReadAll(io.LimitReader(input, maxFileBytes+1))
	if len(data) > maxFileBytes {
		return nil, errFileTooLarge
	}
	return io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data))), err
}

// fromFile returns the scores in a file. It reads JSON lines if the text starts with "{", and otherwise CSV.
func fromFile(file *io.SectionReader) source {
	open := func() *bufio.Reader {
		reader := bufio.NewReader(io.NewSectionReader(file, 0, file.Size()))
		// Spreadsheets begin a file with a byte order mark.
		if first, _, err := reader.ReadRune(); err == nil && first != '\uFEFF' {
			_ = reader.UnreadRune() // It cannot fail after ReadRune.
		}
		return reader
	}
	return func(visit func(table.Score) error) error {
		if startsWithObject(open()) {
			return readJSONLines(open(), visit)
		}
		return readCSV(open(), visit)
	}
}

func startsWithObject(reader *bufio.Reader) bool {
	for {
		if char, _, err := reader.ReadRune(); err != nil || !unicode.IsSpace(char) {
			return char == '{'
		}
	}
}

func readJSONLines(reader io.Reader, visit func(table.Score) error) error {
	lines := bufio.NewScanner(reader)
	lines.Buffer(nil, maxFileBytes+1)
	for number := 1; lines.Scan(); number++ {
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			continue
		}
		score, err := scoring.Parse(lines.Bytes())
		if err == nil {
			err = visit(score)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
	}
	return lines.Err()
}

func readCSV(input io.Reader, visit func(table.Score) error) error {
	reader := csv.NewReader(input)
	reader.ReuseRecord = true
	var header []string
	for {
		record, err := reader.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err // It names the line.
		}
		if header == nil {
			header = slices.Clone(record)
			continue
		}

		score, err := parseRecord(header, record)
		if err == nil {
			err = visit(score)
		}
		if err != nil {
			line, _ := reader.FieldPos(0)
			return fmt.Errorf("line %d: %w", line, err)
		}
	}
}

// parseRecord converts a CSV record to a score. An empty cell means that the field is absent.
func parseRecord(header, record []string) (table.Score, error) {
	var score table.Score
	var value, timestamp string
	fields := map[string]*string{
		"exchange": &score.Exchange, "name": &score.Name, "value": &value, "label": &score.Label,
		"explanation": &score.Explanation, "source": (*string)(&score.Source), "id": &score.ID, "time": &timestamp,
	}
	for i, column := range header {
		column = strings.TrimSpace(column)
		field, isUnused := fields[column]
		if !isUnused {
			return score, fmt.Errorf("unknown or repeated column %.100q: the header can have %s",
				column, scoring.JSONFields)
		}
		*field = strings.TrimSpace(record[i])
		delete(fields, column)
	}

	if value != "" {
		number, isValue := table.ParseScoreValue(value)
		if !isValue {
			return score, fmt.Errorf("invalid value %.100q: must be a number or a boolean; give a text as label", value)
		}
		score.Value = &number
	}
	if timestamp != "" && score.Time.UnmarshalText([]byte(timestamp)) != nil {
		return score, fmt.Errorf("invalid time %.100q: must be an RFC 3339 timestamp, such as 2026-12-21T14:00:00Z",
			timestamp)
	}
	return score, nil
}
