/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/sidenote-dev/sidenote/pkg/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func (s *script) addScores(t *testing.T, d *datadriven.TestData) error {
	request := table.ScoreRequest{Await: d.HasArg("await")}
	d.MaybeScanArgs(t, "namespaces", &request.Namespaces)
	var field, wanted string
	if d.MaybeScanArgs(t, "where", &field, &wanted) {
		request.Where = map[string]string{field: wanted}
	}
	for line := range strings.Lines(d.Input) {
		fields := strings.Fields(line)
		name, text, _ := strings.Cut(fields[1], "=")
		value, err := strconv.ParseFloat(text, 64)
		check(t, err)
		attributes, err := url.ParseQuery(strings.Join(fields[2:], "&"))
		check(t, err)
		request.Scores = append(request.Scores, table.Score{
			Exchange:    fields[0],
			Name:        name,
			Value:       &value,
			ID:          cmp.Or(attributes.Get("id"), "1"),
			Explanation: attributes.Get("explanation"),
		})
	}
	states, err := s.db.AddScores(t.Context(), request)
	if request.Await {
		s.println(states)
	}
	return err
}

func (s *script) printScores(t *testing.T, d *datadriven.TestData) {
	if !d.HasArg("read-only") {
		s.printLines("", describeScores(t, s.db.scores.source))
		return
	}
	reader, err := OpenReadOnly(s.dir, nil)
	check(t, err)
	defer reader.Close()
	s.printLines("", describeScores(t, reader.scores.source()))
}

// describeScores returns a sorted line for each stored version, such as "models/x1 helpful=1".
func describeScores(t testing.TB, scores query.Source) []string {
	var lines []string
	for _, row := range selectAll(t, query.NewEngine(scores)) {
		score, _ := table.ParseScoreRow(row)
		line := row.Namespace + "/" + score.Exchange + " " + score.Name + "=" + table.FormatScoreValue(*score.Value)
		lines = append(lines, strings.TrimSpace(line+" "+score.Explanation))
	}
	slices.Sort(lines)
	return lines
}
