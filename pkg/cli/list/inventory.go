/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package list

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/sidenote-dev/sidenote/pkg/cli/check"
)

// Inventory is the JSON output of sidenote list.
type Inventory struct {
	// Items are sorted by namespace and name.
	Items []Item `json:"items"`
	// Gaps describes the reads that have failed, so that Items may lack a model or a restriction.
	Gaps []string `json:"gaps,omitempty"`
}

// Item is one line of sidenote list.
type Item struct {
	Namespace string `json:"namespace"`
	// Name, Resource and Component are those of the check.Model.
	Name      string `json:"name"`
	Resource  string `json:"resource"`
	Component string `json:"component,omitempty"`

	// Logged, Reason, Logger, Sink and Bodies are those of the check.Coverage.
	Logged check.Logged `json:"logged"`
	Reason string       `json:"reason,omitempty"`
	Logger string       `json:"logger,omitempty"`
	Sink   string       `json:"sink,omitempty"`
	Bodies *bool        `json:"bodies,omitempty"`
	// Restrictions lists each restriction with its source, as in "redact in ClusterLoggerBinding privacy".
	Restrictions []string `json:"restrictions,omitempty"`
	// Rules has the values of those restrictions, and the attributes of amendments.
	Rules []SourceRules `json:"rules,omitempty"`
	// Unenforced lists where these restrictions, or others that select the model, may not hold.
	Unenforced []check.Unenforced `json:"unenforced,omitempty"`

	displayName string
}

// Options select the models to list.
type Options struct {
	// Namespace is empty for all namespaces.
	Namespace string
	// Selector matches the labels of the object that gives a model its name.
	Selector labels.Selector
}

// Models says how each model is logged. It fails like [check.SurveyModels]. Other reads that fail are in Inventory.Gaps.
func Models(ctx context.Context, cluster check.Cluster, options Options, now time.Time) (*Inventory, error) {
	survey, err := check.SurveyModels(ctx, cluster, options.Namespace, now)
	if err != nil {
		return nil, err
	}
	inventory := &Inventory{Items: []Item{}, Gaps: survey.Gaps}
	for _, s := range survey.Split() {
		for _, coverage := range s.Coverage(options.Selector) {
			inventory.Items = append(inventory.Items, newItem(s.Namespace, coverage))
		}
	}
	return inventory, nil
}

func newItem(namespace string, c check.Coverage) Item {
	return Item{
		Namespace: namespace, Name: c.Model.Name, Resource: c.Model.Resource, Component: c.Model.Component,
		Logged: c.Logged, Reason: c.Reason, Logger: c.Logger, Sink: c.Sink, Bodies: c.Bodies,
		Restrictions: c.Restrictions.Strings(),
		Rules:        describeRuleSources(c.Restrictions, c.Amendments),
		Unenforced:   c.Unenforced,
		displayName:  c.Model.String(),
	}
}

// WriteText writes the items as a table in the style of kubectl.
func (i *Inventory) WriteText(out io.Writer, showsNamespace bool) error {
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	writeRow := func(cells ...string) {
		if !showsNamespace {
			cells = cells[1:]
		}
		for i, cell := range cells {
			cells[i] = cmp.Or(strings.Join(strings.Fields(cell), " "), "<none>")
		}
		fmt.Fprintln(table, strings.Join(cells, "\t"))
	}

	writeRow("NAMESPACE", "NAME", "LOGGED", "LOGGER", "SINK", "BODIES", "RESTRICTIONS", "REASON")
	for _, item := range i.Items {
		var bodies string
		switch {
		case item.Logged == check.LoggedNo:
		case item.Bodies == nil:
			bodies = "unknown"
		case *item.Bodies:
			bodies = "yes"
		default:
			bodies = "no"
		}
		writeRow(item.Namespace, item.displayName, string(item.Logged), item.Logger, item.Sink, bodies,
			strings.Join(item.Restrictions, ", "), item.Reason)
	}
	return table.Flush()
}
