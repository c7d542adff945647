/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package score

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/spreadsheet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// maxFileBytes bounds --file, and with it the memory for a pipe, and for finding repeated scores.
const maxFileBytes = 256 << 20

var (
	errFileTooLarge = fmt.Errorf("it exceeds %d MiB: divide the scores among several files", maxFileBytes>>20)
	errNoScores     = errors.New("it has no scores: add one score in each line, in a spreadsheet below a header")
)

// makeRereadable returns the content of a regular file without reading it. A pipe is read into memory.
func makeRereadable(input io.Reader) (*io.SectionReader, error) {
	file, err := spreadsheet.Rereadable(input, maxFileBytes)
	if errors.Is(err, spreadsheet.ErrTooLarge) {
		return nil, errFileTooLarge
	}
	return file, err
}

// omissions are the parts of a file that are not stored.
type omissions struct {
	columns []string
	// unrated has the request's ID for each comment that has no score beside it.
	unrated []string
}

// fromFile returns the scores in a file, and what it leaves out. It reads JSON lines if the text
// starts with "{", and otherwise a spreadsheet. reviewed is the value of --column.
func fromFile(file *io.SectionReader, reviewed []string) (scores source, ignored omissions, err error) {
	text := bufio.NewReader(spreadsheet.Text(file))
	first := nextNonSpace(text)
	if first == '[' && nextNonSpace(text) == '{' {
		return nil, ignored, errors.New("it is a JSON array: write each score on a line of its own, as jq -c '.[]' does")
	}
	if first == '{' {
		if len(reviewed) > 0 {
			return nil, ignored, errors.New("it has JSON lines, which have no columns: remove --column")
		}
		return func(visit func(entry) error) error { return readJSONLines(spreadsheet.Text(file), visit) }, ignored, nil
	}
	sheet, err := spreadsheet.Open(file, exchangeColumn, table.CorrelationIDColumn.Name)
	switch {
	case errors.Is(err, spreadsheet.ErrEmpty):
		return nil, ignored, errNoScores
	case err != nil:
		return nil, ignored, err
	case len(reviewed) > 0:
		return fromReview(sheet, reviewed)
	default:
		return fromSheet(sheet)
	}
}

// nextNonSpace returns 0 at the end of the text.
func nextNonSpace(reader *bufio.Reader) rune {
	for {
		if char, _, err := reader.ReadRune(); err != nil || !unicode.IsSpace(char) {
			return char
		}
	}
}

func readJSONLines(reader io.Reader, visit func(entry) error) error {
	lines := bufio.NewScanner(reader)
	lines.Buffer(nil, spreadsheet.MaxLineBytes+len("\n"))
	number := 1
	for ; lines.Scan(); number++ {
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			continue
		}
		score, err := scoring.Parse(lines.Bytes())
		if err == nil {
			err = visit(entry{Score: score})
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("line %d: it exceeds %d MiB: write each score on a line of its own",
			number, spreadsheet.MaxLineBytes>>20)
	}
	return lines.Err()
}
