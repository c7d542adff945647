/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"maps"
	"strings"
	"testing"
)

func TestEncodedAttributes(t *testing.T) {
	const tokyo = "%E6%9D%B1%E4%BA%AC"

	tests := map[string]struct {
		// attributes are names and values, as a subscriber of the Kafka Broker receives them.
		attributes   []string
		wantMetadata map[string]string
	}{
		"metadata": {
			attributes:   []string{"team", "??", "city", "Z\xfcrich", "encodedattributes", "city=Z%C3%BCrich&team=" + tokyo},
			wantMetadata: map[string]string{"team": "東京", "city": "Zürich"},
		},
		"outer spaces": {
			attributes:   []string{"team", "", "encodedattributes", "team=%20"},
			wantMetadata: map[string]string{"team": " "},
		},
		"tool": {
			attributes:   []string{"genaitool", "??", "encodedattributes", "genaitool=" + tokyo},
			wantMetadata: map[string]string{"team": "risk", "genaitool": "東京"},
		},
		"malformed pair": {
			attributes:   []string{"a", "1", "encodedattributes", "a=%zz&&=&team=" + tokyo},
			wantMetadata: map[string]string{"team": "東京", "a": "1"},
		},
		"omitted attributes": {
			attributes:   []string{"omittedattributes", "userid"},
			wantMetadata: map[string]string{"team": "risk", "omittedattributes": "userid"},
		},

		// These leave the metadata as it is.
		"the Broker's attributes": {attributes: []string{"knativekafkapartition", "3", "knativekafkaoffset", "17"}},
		"attribute was removed":   {attributes: []string{"encodedattributes", "city=" + tokyo}},
		"value needs no encoding": {attributes: []string{"encodedattributes", "team=other"}},
		"invalid UTF-8":           {attributes: []string{"encodedattributes", "team=%FF"}},
		"control character":       {attributes: []string{"encodedattributes", "team=a%00b"}},
		"value is too long":       {attributes: []string{"encodedattributes", "team=" + strings.Repeat(tokyo, 171)}},
		"attribute is too long":   {attributes: []string{"encodedattributes", "team=" + tokyo + strings.Repeat("&", 6<<10)}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			want := test.wantMetadata
			if want == nil {
				want = map[string]string{"team": "risk"}
			}
			if got := storeRequest(t, test.attributes...).Metadata; !maps.Equal(got, want) {
				t.Errorf("got metadata %q, want %q", got, want)
			}
		})
	}
}

func TestEncodedAttributesCannotChangeIdentity(t *testing.T) {
	var pairs []string
	for _, name := range []string{
		"subject", "genairequestmodel",
		"id", "source", "type", "namespace", "inferenceservicename", "correlationid", "agentinstance", "agentsequence",
	} {
		pairs = append(pairs, name+"=%C3%A9")
	}
	r := storeRequest(t, "genairequestmodel", "?", "encodedattributes", strings.Join(pairs, "&"))

	got := [...]string{
		text(r.Path), text(r.Model),
		text(r.Namespace), text(r.Service), text(r.CorrelationID), text(r.Agent), text(r.RequestSequence),
	}
	want := [...]string{"é", "é", "models", "fraud", "00000000-0000-4000-8000-000000000001", "agent-1", "1"}
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// storeRequest returns the row for a request event with additional attributes, given as names and values.
func storeRequest(t *testing.T, attributes ...string) row {
	t.Helper()
	server, _ := open(t, nil)
	add(t, server, event("request", 1, noon, "{}", attributes...))
	write(t, server)

	rows := rowsIn(t, server.Dir)
	if len(rows) != 1 {
		t.Fatalf("got %d rows, want 1", len(rows))
	}
	return rows[0]
}
