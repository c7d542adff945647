/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package score

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// scoreList collects valid scores, and rejects a score that would overwrite an earlier one in the list.
type scoreList struct {
	// defaults supplies the ID, the Source and the Explanation for scores without their own.
	defaults table.Score
	scores   []table.Score
	seen     map[scoreKey]bool
}

type scoreKey struct{ exchange, name, id string }

func (l *scoreList) add(score table.Score) error {
	score.ID = cmp.Or(score.ID, l.defaults.ID)
	score.Source = cmp.Or(score.Source, l.defaults.Source)
	score.Explanation = cmp.Or(score.Explanation, l.defaults.Explanation)
	if err := cmp.Or(score.Validate(), score.CheckTime(time.Now())); err != nil {
		return err
	}

	key := scoreKey{exchange: score.Exchange, name: score.Name, id: score.ID}
	if l.seen[key] {
		return fmt.Errorf("%s has the score %s twice: remove one, or give each its own id", score.Exchange, score.Name)
	}
	if l.seen == nil {
		l.seen = make(map[scoreKey]bool)
	}
	l.seen[key] = true
	l.scores = append(l.scores, score)
	return nil
}

func (l *scoreList) addArguments(exchange string, assignments []string) error {
	for _, assignment := range assignments {
		name, text, _ := strings.Cut(assignment, "=")
		if text == "" {
			return fmt.Errorf("invalid score %q: must be NAME=VALUE, such as helpful=1 or topic=billing", assignment)
		}
		score := table.Score{Exchange: exchange, Name: name}
		if value, isValue := table.ParseScoreValue(text); isValue {
			score.Value = &value
		} else {
			score.Label = text
		}
		if err := l.add(score); err != nil {
			return err
		}
	}
	return nil
}

// addFile adds the scores in a file, or in stdin for "-". It reads JSON lines if the text starts with "{", else CSV.
func (l *scoreList) addFile(path string, stdin io.Reader) error {
	var data []byte
	var err error
	if path == "-" {
		data, err = io.ReadAll(stdin)
	} else {
		data, err = os.ReadFile(path)
	}
	if err != nil {
		return fmt.Errorf("read --file: %w", err)
	}

	// Spreadsheets begin a file with a byte order mark.
	data = bytes.TrimPrefix(data, []byte("\uFEFF"))
	if bytes.HasPrefix(bytes.TrimSpace(data), []byte("{")) {
		err = l.addJSONLines(data)
	} else {
		err = l.addCSV(data)
	}
	if err == nil && len(l.scores) == 0 {
		err = errors.New("it has no scores: add one score in each line, in CSV below a header")
	}
	if err != nil {
		return fmt.Errorf("invalid --file %s: %w", path, err)
	}
	return nil
}

func (l *scoreList) addJSONLines(data []byte) error {
	for i, line := range bytes.Split(data, []byte("\n")) {
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		score, err := scoring.Parse(line)
		if err == nil {
			err = l.add(score)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return nil
}

func (l *scoreList) addCSV(data []byte) error {
	reader := csv.NewReader(bytes.NewReader(data))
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
			header = record
			continue
		}

		score, err := parseRecord(header, record)
		if err == nil {
			err = l.add(score)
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
