/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package embedded

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
)

// policyName is the file in the table's directory that holds a policy.
const policyName = "policy.json"

// policy is what a table remembers of its flags, in case its settings are lost or reset.
type policy struct {
	Names             []string `json:"redact,omitempty"`
	Values            []string `json:"redact_values,omitempty"`
	Patterns          []string `json:"redact_patterns,omitempty"`
	Keep              []string `json:"redact_keep,omitempty"`
	RetentionDays     int      `json:"retention_days,omitempty"`
	BodyRetentionDays int      `json:"body_retention_days,omitempty"`
	Senders           Senders  `json:"senders,omitzero"`
}

// Senders holds the flags that authenticate senders. The zero value accepts every sender.
type Senders struct {
	RoutesPath string   `json:"routes,omitempty"`
	Issuer     string   `json:"issuer,omitempty"`
	Subjects   []string `json:"subjects,omitempty"`
}

// LoadSenders returns the latest [Options.Senders] of the table in dir.
func LoadSenders(dir string) (Senders, error) {
	p, err := loadPolicy(dir)
	return p.Senders, err
}

func loadPolicy(dir string) (policy, error) {
	var p policy
	path := filepath.Join(dir, policyName)
	content, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(content, &p)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return policy{}, fmt.Errorf("read %s: %w. Delete that file, "+
			"and give the flags for redaction, retention and senders again", path, err)
	}
	return p, nil
}

func (p policy) save(syncer fsync.Syncer, dir string) error {
	if syncer == nil {
		syncer = fsync.Disk{}
	}
	path := filepath.Join(dir, policyName)
	return fsync.WriteFile(syncer, path, path+".tmp", func(w io.Writer) error { return json.NewEncoder(w).Encode(p) })
}

// with returns the policy after a start with options, and the redaction flags that options lacks and p supplies. Each
// flag stands alone, so that a manifest which has kept one of them does not end the others.
func (p policy) with(options Options) (next policy, rememberedFlags []string) {
	rules := func(flag string, given, remembered []string) []string {
		if given == nil && len(remembered) > 0 {
			rememberedFlags = append(rememberedFlags, flag)
			return remembered
		}
		if len(given) == 0 || slices.Equal(given, []string{""}) {
			return nil
		}
		return given
	}
	p.Names = rules("--redact", options.Redact.Names, p.Names)
	p.Values = rules("--redact-values", options.Redact.Values, p.Values)
	p.Patterns = rules("--redact-pattern", options.Redact.Patterns, p.Patterns)
	p.Keep = rules("--redact-keep", options.Redact.Keep, p.Keep)
	if options.DB.RetentionDays > 0 || options.HasRetentionFlag {
		p.RetentionDays = options.DB.RetentionDays
	}
	if options.DB.BodyRetentionDays > 0 || options.HasBodyRetentionFlag {
		p.BodyRetentionDays = options.DB.BodyRetentionDays
	}
	if options.Senders != nil {
		p.Senders = *options.Senders
	}
	return p, rememberedFlags
}

// reportRetention logs and exports each retention that p has and options lacks. Such a retention is not applied,
// because an operator may have removed the flag to keep the data.
func (s *Server) reportRetention(p policy, options Options) {
	missing := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "sidenote_table_retention_missing",
		Help: "Whether the table once ran with this flag, and now runs without it. An empty value of the flag ends that.",
	}, []string{"flag"})
	s.Metrics.MustRegister(missing)
	report := func(flag string, rememberedDays, givenDays int) {
		gauge := missing.WithLabelValues(flag)
		if rememberedDays != givenDays {
			gauge.Set(1)
			s.logger.Warn("a retention is no longer given, so it deletes nothing; set the flag again, or give it an empty value",
				zap.String("was", fmt.Sprintf("--%s=%dd", flag, rememberedDays)))
		}
	}
	report("retention", p.RetentionDays, options.DB.RetentionDays)
	report("body-retention", p.BodyRetentionDays, options.DB.BodyRetentionDays)
}
