/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"slices"
	"strconv"
	"strings"
)

// columnNames are the names of the columns of an exchange.
type columnNames struct {
	features, outputs []string
	problem           Problem
}

// columnNamer names feature and output columns. It caches its last result, because most exchanges share their columns.
type columnNamer struct {
	features, outputs []column
	hasTensorNames    bool
	featureNames      string
	names             columnNames
}

func (n *columnNamer) name(features, outputs table, featureNames string) columnNames {
	hasSameColumns := slices.Equal(n.features, features.columns) && slices.Equal(n.outputs, outputs.columns)
	if !hasSameColumns || n.hasTensorNames != features.hasTensorNames || n.featureNames != featureNames {
		*n = columnNamer{
			features:       cloneColumns(features.columns),
			outputs:        cloneColumns(outputs.columns),
			hasTensorNames: features.hasTensorNames,
			featureNames:   strings.Clone(featureNames),
			names:          nameColumns(features, outputs, featureNames),
		}
	}
	return n.names
}

// cloneColumns returns columns that do not alias the body.
func cloneColumns(columns []column) []column {
	clones := make([]column, len(columns))
	for i, c := range columns {
		clones[i] = column{name: strings.Clone(c.name), index: c.index}
	}
	return clones
}

// nameColumns gives each feature and output column a unique name, as documented at [Batch].
func nameColumns(features, outputs table, featureNames string) columnNames {
	var names columnNames
	names.features, names.problem = nameFeatures(features, featureNames)
	taken := make(map[string]bool, len(features.columns)+len(outputs.columns))
	makeUnique(names.features, taken)

	names.outputs = formatNames(outputs.columns, "prediction")
	if len(outputs.columns) == 1 && outputs.columns[0].name == "" {
		names.outputs[0] = "prediction"
	}
	for i, name := range names.outputs {
		if taken[name] {
			names.outputs[i] = "output_" + name
		}
	}
	makeUnique(names.outputs, taken)
	return names
}

// nameFeatures names the feature columns after the comma-separated featureNames, if the table accepts them. Otherwise
// it uses the request's own names or feature_N. The Problem says why featureNames was invalid.
func nameFeatures(features table, featureNames string) ([]string, Problem) {
	columns := features.columns
	if !features.acceptsFeatureNames() {
		return formatNames(columns, "feature"), ProblemNone
	}
	if features.hasTensorNames && len(columns) > 1 {
		// Ignore the name of a single input tensor, because it varies from client to client.
		columns = make([]column, len(columns))
	}
	if featureNames == "" {
		return formatNames(columns, "feature"), ProblemNone
	}
	names, problem := parseNames(featureNames, len(columns))
	if problem != ProblemNone {
		return formatNames(columns, "feature"), problem
	}
	return names, ProblemNone
}

// formatNames returns a name per column: "age" for a field, or "v_2" for element 2 of the list v. An unnamed column
// gets defaultName and its position, as in "feature_0".
func formatNames(columns []column, defaultName string) []string {
	names := make([]string, len(columns))
	for i, c := range columns {
		switch {
		case c.name == "":
			names[i] = defaultName + "_" + strconv.Itoa(i)
		case c.index == noIndex:
			names[i] = ownedString(c.name)
		default:
			names[i] = ownedString(c.name) + "_" + strconv.Itoa(c.index)
		}
	}
	return names
}

// makeUnique appends _2, _3 and so on to names that are taken or repeated, and adds all names to taken.
func makeUnique(names []string, taken map[string]bool) {
	var repeats []int
	for i, name := range names {
		if taken[name] {
			repeats = append(repeats, i)
		}
		taken[name] = true
	}
	lastNumbers := make(map[string]int)
	for _, i := range repeats {
		name := names[i]
		for taken[names[i]] {
			lastNumbers[name] = max(lastNumbers[name], 1) + 1
			names[i] = name + "_" + strconv.Itoa(lastNumbers[name])
		}
		taken[names[i]] = true
	}
}

func countNames(list string) int {
	if list == "" {
		return 0
	}
	return strings.Count(list, ",") + 1
}

// parseNames splits a list that must have count distinct names.
func parseNames(list string, count int) ([]string, Problem) {
	if countNames(list) != count {
		return nil, ProblemNameCount
	}
	names := strings.Split(ownedString(list), ",")
	seen := make(map[string]bool, count)
	for i, name := range names {
		name = strings.TrimSpace(name)
		if name == "" || len(name) > maxNameBytes || seen[name] {
			return nil, ProblemNameInvalid
		}
		names[i], seen[name] = name, true
	}
	return names, ProblemNone
}
