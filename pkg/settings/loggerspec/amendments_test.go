/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

type source = loggerspec.MetadataSource

var (
	costCenter = source{Attribute: "costcenter", NamespaceLabel: "cost"}
	tenant     = source{Attribute: "tenant", Header: "X-Tenant"}
)

func billing(entries ...source) []loggerspec.Amendment {
	return []loggerspec.Amendment{{Source: "billing", Metadata: entries}}
}

// resolveAmended returns the settings, and each problem as "AMENDMENT: MESSAGE".
func resolveAmended(
	t *testing.T, events loggerspec.EventSpec, annotations map[string]string, amendments loggerspec.Amendments,
) (_ *agentconfig.Settings, problems []string) {
	t.Helper()
	policy := loggerspec.DefaultPolicy()
	policy.Amendments = amendments
	object := metadata.Object{Annotations: annotations, NamespaceLabels: map[string]string{"cost": "4711"}}
	settings, all := loggerspec.Resolve(loggerspec.Spec{EventSpec: events}, object, policy)
	if settings == nil {
		t.Fatalf("got no settings: %v", all)
	}
	for _, problem := range all {
		problems = append(problems, problem.Amendment+": "+problem.Message)
	}
	return settings, problems
}

func TestAmendmentsCompeteForNames(t *testing.T) {
	annotations := map[string]string{"example.com/cost-center": "claimed", "example.com/team": "ads"}
	pattern := loggerspec.EventSpec{MetadataAnnotations: []string{"example.com/*"}}
	for name, test := range map[string]struct {
		events     loggerspec.EventSpec
		amendments loggerspec.Amendments
		want       map[string]string
		// wantProblems are the beginnings of the problems.
		wantProblems []string
	}{
		"pattern": {
			events: pattern, amendments: loggerspec.Amendments{Cluster: billing(costCenter)},
			want:         map[string]string{"costcenter": "4711", "team": "ads"},
			wantProblems: []string{`: example.com/cost-center: attribute "costcenter" is reserved by billing`},
		},
		"pattern of an audit": {
			events: pattern, amendments: loggerspec.Amendments{Cluster: billing(costCenter), IsLoggerClusterScoped: true},
			want:         map[string]string{"costcenter": "4711", "team": "ads"},
			wantProblems: []string{": example.com/cost-center"},
		},
		"team's amendment against a pattern": {
			events: pattern, amendments: loggerspec.Amendments{Team: billing(costCenter)},
			want:         map[string]string{"costcenter": "claimed", "team": "ads"},
			wantProblems: []string{`billing: namespace label cost: attribute "costcenter" is already used by the logger`},
		},
		"header against a missing value": {
			events:       loggerspec.EventSpec{Metadata: []source{{Attribute: "site", Header: "X-Site"}}},
			amendments:   loggerspec.Amendments{Cluster: billing(source{Attribute: "site", NamespaceLabel: "absent"})},
			want:         map[string]string{},
			wantProblems: []string{"billing: namespace label absent: not found", ": header X-Site"},
		},
		"field that the mode cannot read": {
			events:       loggerspec.EventSpec{Mode: agentconfig.ModeResponse, MetadataAnnotations: []string{"example.com/team"}},
			amendments:   loggerspec.Amendments{Cluster: billing(source{Attribute: "team", Field: "team"})},
			want:         map[string]string{},
			wantProblems: []string{"billing: field team: the mode response", ": example.com/team"},
		},
		"same source": {
			events:     loggerspec.EventSpec{Metadata: []source{costCenter}, MetadataAnnotations: []string{"example.com/team"}},
			amendments: loggerspec.Amendments{Cluster: billing(costCenter, source{Attribute: "team", Annotation: "example.com/team"})},
			want:       map[string]string{"costcenter": "4711", "team": "ads"},
		},
		"same annotation under another name": {
			events:     pattern,
			amendments: loggerspec.Amendments{Cluster: billing(source{Attribute: "owner", Annotation: "example.com/team"})},
			want:       map[string]string{"costcenter": "claimed", "owner": "ads", "team": "ads"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			settings, problems := resolveAmended(t, test.events, annotations, test.amendments)
			if diff := cmp.Diff(test.want, settings.Metadata); diff != "" || len(settings.Attributes) > 0 {
				t.Errorf("got the request attributes %v, and (-want, +got): %s", settings.Attributes, diff)
			}
			if !slices.EqualFunc(problems, test.wantProblems, strings.HasPrefix) {
				t.Errorf("got the problems %q, want %q", problems, test.wantProblems)
			}
		})
	}
}

// fixedValues returns count entries, each of which has size bytes with its name.
func fixedValues(count, size int) (entries []source) {
	for i := range count {
		entries = append(entries, source{Attribute: fmt.Sprintf("a%02d", i), Value: strings.Repeat("v", size-3)})
	}
	return entries
}

func TestClusterAttributesCountFirst(t *testing.T) {
	const costBytes = len("costcenter4711")
	for name, test := range map[string]struct {
		own, cluster []source
		// wantDropped is how many of the logger's own attributes do not fit.
		wantDropped int
	}{
		"at the count":      {own: fixedValues(31, 4), cluster: []source{costCenter}},
		"above the count":   {own: fixedValues(32, 4), cluster: []source{costCenter}, wantDropped: 1},
		"header and count":  {own: fixedValues(32, 4), cluster: []source{costCenter, tenant}, wantDropped: 2},
		"at the size":       {own: fixedValues(26, (metadata.MaxTotalBytes-costBytes)/26), cluster: []source{costCenter}},
		"above the size":    {own: fixedValues(4, 1024), cluster: []source{costCenter}, wantDropped: 1},
		"header fits":       {own: fixedValues(3, 1000), cluster: []source{costCenter, tenant}},
		"header needs room": {own: fixedValues(4, 1000), cluster: []source{costCenter, tenant}, wantDropped: 1},
	} {
		t.Run(name, func(t *testing.T) {
			amendments := loggerspec.Amendments{Cluster: billing(test.cluster...)}
			settings, problems := resolveAmended(t, loggerspec.EventSpec{Metadata: test.own}, nil, amendments)
			count := len(settings.Metadata) + len(settings.Attributes)
			if want := len(test.own) + len(test.cluster) - test.wantDropped; count != want || len(problems) != test.wantDropped {
				t.Errorf("got %d attributes and the problems %q, want %d attributes", count, problems, want)
			}
			if got := settings.Metadata["costcenter"]; got != "4711" {
				t.Errorf("got the cost centre %q, want 4711", got)
			}

			// An older Revision still has all of the logger's own attributes.
			stored := make(map[string]string)
			for _, entry := range test.own {
				stored[entry.Attribute] = entry.Value
			}
			settings.Metadata = settings.FilterMetadata(stored, settings.ListedAttributes())
			if err := settings.Validate(); err != nil || settings.Metadata["costcenter"] != "4711" {
				t.Errorf("an older Revision has the cost centre %q and the error %v", settings.Metadata["costcenter"], err)
			}
		})
	}
}

func TestAmendmentReservesAnAttributeFromTheResponse(t *testing.T) {
	scaled := source{Attribute: "risk", ResponseField: "score", Scale: 1000}
	team := loggerspec.EventSpec{Metadata: []source{
		{Attribute: "risk", ResponseField: "score", Scale: 1}, {Attribute: "tenant", Baggage: "tenant"},
	}}
	settings, problems := resolveAmended(t, team, nil, loggerspec.Amendments{Cluster: billing(scaled)})
	reserved := slices.DeleteFunc(settings.Attributes, func(a agentconfig.MappedAttribute) bool { return !a.IsReserved })
	if len(reserved) != 1 || reserved[0].Name != "risk" || reserved[0].Source != scaled.Source {
		t.Errorf("got the reserved attributes %v, want only risk", reserved)
	}
	if want := `: responseField score: attribute "risk" is reserved by billing`; !slices.Equal(problems, []string{want}) {
		t.Errorf("got the problems %q, want %q", problems, want)
	}
}
