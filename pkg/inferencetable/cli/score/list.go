/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package score

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"maps"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// hopFields tell apart the requests that share a correlation ID, such as a transformer's and its predictor's.
var hopFields = [...]string{"namespace", "service", "component"}

// hop has a value for each of hopFields. An empty one matches any request.
type hop [len(hopFields)]string

// narrow returns a copy of where with the conditions of the hop.
func (h hop) narrow(where map[string]string) map[string]string {
	narrowed := make(map[string]string)
	maps.Copy(narrowed, where)
	for i, value := range h {
		if value != "" {
			narrowed[hopFields[i]] = value
		}
	}
	return narrowed
}

// entry is a score, and the hop that it is meant for.
type entry struct {
	table.Score
	hop hop
}

// source passes scores to visit, and stops at the first error. It can be called several times, so that all scores can be
// checked before any is sent, without holding them in memory.
type source func(visit func(entry) error) error

// withDefaults supplies the ID, the Source and the Explanation for scores without their own.
func (s source) withDefaults(defaults table.Score) source {
	return func(visit func(entry) error) error {
		return s(func(score entry) error {
			score.ID = cmp.Or(score.ID, defaults.ID)
			score.Source = cmp.Or(score.Source, defaults.Source)
			score.Explanation = cmp.Or(score.Explanation, defaults.Explanation)
			return visit(score)
		})
	}
}

// check counts the scores. It fails for an invalid score, for one that would overwrite an earlier one, and for names that
// differ only in case, which would divide one score between two columns.
func (s source) check() (count int, err error) {
	// Only hashes are kept. A collision is unlikely, would only refuse the file, and would not recur in the next run.
	seed, seen := maphash.MakeSeed(), make(map[uint64]struct{})
	spellings := make(map[string]string)
	err = s(func(score entry) error {
		if err := cmp.Or(score.Validate(), score.CheckTime(time.Now())); err != nil {
			return err
		}
		switch spelling, isKnown := spellings[strings.ToLower(score.Name)]; {
		case !isKnown:
			name := strings.Clone(score.Name) // It would keep the whole line in memory.
			spellings[strings.ToLower(name)] = name
		case spelling != score.Name:
			return fmt.Errorf("the score names %s and %s differ only in case: spell them alike, or rename one",
				spelling, score.Name)
		}
		key := maphash.Comparable(seed, [...][3]string{{score.Exchange, score.Name, score.ID}, score.hop})
		if _, isSeen := seen[key]; isSeen {
			return fmt.Errorf("%s has the score %s twice: remove one, or give each its own id", score.Exchange, score.Name)
		}
		seen[key] = struct{}{}
		return nil
	})
	return len(seen), err
}

// fromArguments returns the scores NAME=VALUE of one exchange.
func fromArguments(exchange string, assignments []string) source {
	return func(visit func(entry) error) error {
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
			if err := visit(entry{Score: score}); err != nil {
				return err
			}
		}
		return nil
	}
}
