/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package storetest

import (
	"maps"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// addressAttribute is a metadata attribute whose values are email addresses, or resemble them.
const addressAttribute = "email"

var (
	// addresses has the values of addressAttribute that are email addresses, and so match in any letter case.
	addresses = []string{
		"ann@example.com", "Ann@Example.com", "ANN@EXAMPLE.COM", "ann@example.org", "jörg@bücher.example",
		"JÖRG@BÜCHER.EXAMPLE",
	}
	// addressTexts adds values that match only in their own letter case.
	addressTexts = append([]string{"prompt@v1.2", "Prompt@V1.2", "ann@host", "Ann@Host"}, addresses...)
)

// addAddress gives addressAttribute to most exchanges that have metadata.
func (g *generator) addAddress(x *table.Exchange) {
	if i := g.exchanges % (len(addressTexts) + 1); x.Metadata != nil && i < len(addressTexts) {
		x.Metadata = maps.Clone(x.Metadata)
		x.Metadata[addressAttribute] = addressTexts[i]
	}
}

// addressFilters returns filters that select and leave out values of addressAttribute.
func addressFilters() []table.Filter {
	filters := []table.Filter{
		table.Filter{}.Without(addressAttribute, "ANN@example.com"),
		table.Filter{}.Excluding(table.Conjunction{{Field: addressAttribute, Operator: table.Equal, Value: "ann@EXAMPLE.com"}}),
		table.Filter{}.With(table.MetadataPrefix+addressAttribute, "Jörg@Bücher.example"),
	}
	for _, value := range []string{"aNN@example.com", "prompt@v1.2", "Ann@Host"} {
		filters = append(filters, table.Filter{}.With(addressAttribute, value))
	}
	return filters
}
