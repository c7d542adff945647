/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino

import (
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// scoreNamesField is the field by which [table.ScoreNames] groups.
const scoreNamesField = table.ScorePrefix + "*"

// scoreVersion is [scoring.ParseRow] in SQL. Comparing these rows field by field orders a score's versions. No field is
// NULL, because Trino cannot order such rows.
const scoreVersion = `CAST(ROW(
	coalesce(?, TIMESTAMP '0001-01-01 00:00:00 UTC'), coalesce(?, ''), coalesce(round(? * ?), -infinity()),
	coalesce(?, ''), ?, coalesce(?, ROW('', ''))
) AS ROW(
	at TIMESTAMP(6) WITH TIME ZONE, id VARCHAR, number DOUBLE, label VARCHAR, name VARCHAR,
	team ROW(attribute VARCHAR, name VARCHAR)
))`

// currentScores is the SQL that selects the latest version of each score, like [scoring.Current]. It ignores versions
// whose team differs from the exchange's team.
const currentScores = `map_values(transform_values(
	multimap_from_entries(transform(
		filter(versions, v -> v.team.name = coalesce(element_at(?, v.team.attribute), '')),
		v -> ROW(ROW(v.name, v.id), v))),
	(id, same) -> array_max(same)))`

// isWithdrawn is [table.Score.IsWithdrawn] in SQL.
const isWithdrawn = "s.label = '" + table.ThumbWithdrawn + "' AND s.name = '" + table.ThumbName +
	"' AND s.id = '" + table.ScoreIDFromUI + "' AND NOT is_finite(s.number)"

// scoreFields is [table.VisitScores] in SQL. It maps each name to the mean of the numbers and the newest label.
const scoreFields = `transform_values(
	multimap_from_entries(transform(?, s -> ROW(s.name, s))),
	(name, same) -> CAST(ROW(
		round(reduce(filter(same, s -> is_finite(s.number)), 0e0, (total, s) -> total + s.number, total -> total)
			/ nullif(cardinality(filter(same, s -> is_finite(s.number))), 0)),
		array_max(filter(same, s -> s.label <> '' AND NOT (` + isWithdrawn + `))).label
	) AS ROW(number BIGINT, label VARCHAR)))`

// scoredExchanges returns SQL for all exchanges with an added column scores, a map from name to value and label.
func scoredExchanges(tables tables, period table.TimeRange, readers ...fragment) (fragment, error) {
	if len(tables.scores) == 0 {
		rows, err := union(tables.exchanges, readers...)
		const noScores = "CAST(NULL AS MAP(VARCHAR, ROW(number BIGINT, label VARCHAR)))"
		return build("(SELECT *, "+noScores+" AS scores FROM ?)", rows), err
	}

	// Join scores to exchanges by time, correlation ID and namespace. currentScores checks the team afterwards, because
	// the attribute that holds the team can differ between score rows. Scores are grouped into one list per join key, so
	// the join never duplicates an exchange.
	namespace := build("coalesce(?, '')", column(table.NamespaceColumn))
	keys, keyNames := defineKeys("owner", column(table.TimeColumn), column(table.CorrelationIDColumn), namespace)
	versions, err := listVersions(tables.scores, period, keys, join(", ", keyNames))
	if err != nil {
		return fragment{}, err
	}
	fields := build(scoreFields, build(currentScores, column(table.MetadataColumn)))
	rows, err := union(tables.exchanges, slices.Concat(readers, []fragment{keys, fields})...)
	return build("(SELECT *, ? AS scores\nFROM ?\n?\nLEFT JOIN (?) USING (?))",
		fields, rows, keys, versions, join(", ", keyNames)), err
}

// listVersions returns a query that groups score rows by keys into an array column named versions.
func listVersions(tables [][]string, period table.TimeRange, keys, keyNames fragment) (fragment, error) {
	name := column(scoring.NameColumn)
	value := column(scoring.ValueColumn)
	label := column(scoring.LabelColumn)
	team := build("element_at(map_entries(?), 1)", column(table.MetadataColumn))
	version := build(scoreVersion,
		column(scoring.TimeColumn), column(scoring.IDColumn), value, table.ScoreScale, label, name, team)

	rows, err := union(tables, keys, version)
	return build(`SELECT ?, array_agg(?) AS versions
FROM ?
?
WHERE ? AND ? IS NOT NULL AND (? IS NOT NULL OR ? IS NOT NULL)
GROUP BY ?`, keyNames, version, rows, keys, periodCondition(period), name, value, label, keyNames), err
}

// scoreNumber returns SQL for the numeric value of the field score.NAME, in units of [table.ScoreScale].
func scoreNumber(field string) fragment {
	return build("element_at(scores, ?).number", table.ParseField(field).MetadataKey)
}

func scoreLabel(field string) fragment {
	if field == scoreNamesField {
		return build("nullif(array_join(array_sort(map_keys(scores)), ','), '')")
	}
	return build("element_at(scores, ?).label", table.ParseField(field).MetadataKey)
}

// scoreText returns SQL for a score as text: its value as [table.FormatScoreValue] writes it, or else its label.
func scoreText(field string) fragment {
	return build("coalesce(rtrim(rtrim(CAST(? * DECIMAL '0.000001' AS VARCHAR), '0'), '.'), ?)",
		scoreNumber(field), scoreLabel(field))
}

// compareScore translates a comparison on score.NAME to SQL. It leaves the negation for != to the caller.
func compareScore(c table.Comparison) fragment {
	if c.Value == table.AnyValue {
		return build("? IS NOT NULL", scoreText(c.Field))
	}
	var alternatives []fragment
	if c.Operator == table.Equal || c.Operator == table.NotEqual {
		alternatives = append(alternatives, build("? = ?", scoreLabel(c.Field), c.Value))
	}
	if operand, isNumber := c.ScoreNumber(); isNumber {
		alternatives = append(alternatives, build(operators[c.Operator], scoreNumber(c.Field), operand))
	}
	return build("(?)", join(" OR ", alternatives))
}
