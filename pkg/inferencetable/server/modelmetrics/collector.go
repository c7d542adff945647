/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package modelmetrics counts the requests, tokens and latency of the logged models for Prometheus.
package modelmetrics

import (
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// otherValue replaces a label value that is invalid or exceeds a cardinality limit. The name is OpenTelemetry's.
	otherValue    = "_OTHER"
	maxValueBytes = 128
	// maxAliases limits how many requested names for the same served model get their own series, per team. Some servers
	// accept any name, so made-up names could otherwise use up the team's series.
	maxAliases = 5
	// idleTimeout is how long an unused series is kept. It is long, because rate() misses a new series' first counts.
	idleTimeout = 24 * time.Hour
)

// labelSet holds the values of labelNames, from the widest scope to the narrowest.
type labelSet [5]string

const modelIndex = 4

// labelNames are the labels of all model metrics. "namespace" is avoided, as Prometheus sets it to the table server's.
var labelNames = labelSet{"model_namespace", "service", "component", "team", "model"}

// maxLabelSets[n] limits the label sets that share their first n values: 2000 in all, 1000 in a namespace, and so on.
// Thus a client that makes up label values cannot use up the series of other namespaces, services or teams.
var maxLabelSets = [len(labelSet{})]int{2000, 1000, 500, 500, 20}

// prefix returns the first n values, followed by otherValue.
func (l labelSet) prefix(n int) labelSet {
	for i := n; i < len(l); i++ {
		l[i] = otherValue
	}
	return l
}

// scope identifies the label sets that count against one limit of maxLabelSets.
type scope struct {
	length int
	prefix labelSet
}

// Collector exports the metrics sidenote_table_model_*. It is safe for concurrent use.
type Collector struct {
	teamBy string
	now    func() time.Time

	mu         sync.Mutex
	totals     map[labelSet]*totals
	scopeSizes map[scope]int
	// aliasCounts counts the alias names that have series, for each served model. See maxAliases.
	aliasCounts map[table.Digest]int
}

// NewCollector returns a collector without series. For teamBy, see [table.Exchange.Team]. If now is nil, it is
// [time.Now].
func NewCollector(teamBy string, now func() time.Time) *Collector {
	if now == nil {
		now = time.Now
	}
	return &Collector{
		teamBy:      teamBy,
		now:         now,
		totals:      make(map[labelSet]*totals),
		scopeSizes:  make(map[scope]int),
		aliasCounts: make(map[table.Digest]int),
	}
}

// Observe counts a finished row. Every inference is counted, under the label value _OTHER if need be.
func (c *Collector) Observe(x *table.Exchange) {
	if x.InferenceStatus == table.InferenceAuxiliary {
		return
	}
	labels := labelSet{x.Namespace, x.Service, x.Component, x.Team(c.teamBy), x.Model}
	for i, value := range labels {
		if len(value) > maxValueBytes || !utf8.ValidString(value) {
			labels[i] = otherValue
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	series := c.totals[labels]
	if series == nil {
		series = c.admit(labels, x)
	}
	series.add(x, c.now())
}

// admit returns the totals for a row with a new label set, within the cardinality limits.
func (c *Collector) admit(labels labelSet, x *table.Exchange) *totals {
	// A model name is untrusted client input until a request for that model has succeeded.
	isUnconfirmed := x.Model != "" && classify(x) != resultSuccess
	isAlias := x.ResponseModel != "" && x.ResponseModel != x.Model
	served := table.NewDigest(x.Namespace, x.Service, x.Component, x.Team(c.teamBy), x.ResponseModel)
	isSurplusAlias := isAlias && c.aliasCounts[served] >= maxAliases
	if isUnconfirmed || isSurplusAlias {
		return c.findOrCreate(labels.prefix(modelIndex))
	}
	series := c.findOrCreate(labels)
	if isAlias && series == c.totals[labels] {
		series.aliasOf = served
		c.aliasCounts[served]++
	}
	return series
}

// findOrCreate returns the totals for the longest prefix of labels that exists or has room. For example, a team's 21st
// model keeps all labels but the model. The empty prefix always has room.
func (c *Collector) findOrCreate(labels labelSet) *totals {
	for n := len(labels); ; n-- {
		labels = labels.prefix(n)
		if existing := c.totals[labels]; existing != nil {
			return existing
		}
		if c.hasRoom(labels, n) {
			break
		}
	}
	for i, value := range labels {
		labels[i] = strings.Clone(value) // It may be a part of a large body.
	}
	created := new(totals)
	c.totals[labels] = created
	c.resizeScopes(labels, 1)
	return created
}

// hasRoom reports whether a new label set would stay within the first n limits of maxLabelSets.
func (c *Collector) hasRoom(labels labelSet, n int) bool {
	for length, limit := range maxLabelSets[:n] {
		if c.scopeSizes[scope{length, labels.prefix(length)}] >= limit {
			return false
		}
	}
	return true
}

func (c *Collector) resizeScopes(labels labelSet, change int) {
	for length := range maxLabelSets {
		key := scope{length, labels.prefix(length)}
		c.scopeSizes[key] += change
		if c.scopeSizes[key] == 0 {
			delete(c.scopeSizes, key)
		}
	}
}

// Describe implements [prometheus.Collector].
func (c *Collector) Describe(descs chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{requestsDesc, tokensDesc, durationDesc, firstTokenDesc} {
		descs <- desc
	}
}

// Collect implements [prometheus.Collector]. It also removes the idle label sets.
func (c *Collector) Collect(metrics chan<- prometheus.Metric) {
	for labels, totals := range c.expireAndCopy() {
		totals.collect(labels, metrics)
	}
}

// expireAndCopy deletes idle series, and returns a copy of the rest, so that a scrape does not hold the lock.
func (c *Collector) expireAndCopy() map[labelSet]totals {
	c.mu.Lock()
	defer c.mu.Unlock()
	cutoff := c.now().Add(-idleTimeout)
	active := make(map[labelSet]totals, len(c.totals))
	clear(c.aliasCounts)
	for labels, totals := range c.totals {
		if totals.updatedAt.After(cutoff) {
			active[labels] = *totals
			c.aliasCounts[totals.aliasOf]++
		} else {
			delete(c.totals, labels)
			c.resizeScopes(labels, -1)
		}
	}
	return active
}
