/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

const maxReasonBytes = 1024

// Request says which exchanges an erasure deletes, and how. It is the argument of wholetable.Erasable.Erase.
type Request struct {
	// Filter selects the exchanges. It must have a condition, and one value for each field, beside which it can list
	// that value's pseudonyms. It cannot have a condition with [table.NotEqual] or [table.AnyValue], or one that
	// compares an attribute with a number.
	Filter table.Filter
	// Reason is optional: one line of up to 1024 bytes of UTF-8, such as a ticket number. It is logged as written,
	// so it must not contain personal data.
	Reason string
	// MaxDelete is optional. If the erasure has more [Matches] when it begins, it deletes nothing.
	MaxDelete *int
	// AllServers declares that the caller sends this request to all servers that share the catalog. Otherwise their
	// heads are listed in Result.Remains.
	AllServers bool
	// SkipsCascade declares that the caller has already erased the linked rows and scores on all servers: see
	// [Table.Erase]. A single server cannot see links to other servers' unflushed rows.
	SkipsCascade bool
	// IsCascadeIncomplete declares that the caller could not erase all linked rows and scores. The journal then records
	// this erasure as incomplete.
	IsCascadeIncomplete bool
	// AllowsOpaqueBodies accepts that bodies which cannot be read as text may still contain the filter's text.
	AllowsOpaqueBodies bool
	// AllowsLinked accepts that linked exchanges are kept.
	AllowsLinked bool
	// AllowedAnonymous lists the services whose rows without a user or session ID may be kept, or contains [AllServices]. It
	// is valid only in an erasure by user, session or pseudonym.
	AllowedAnonymous []string
	// AllowedMissingKeys lists the IDs of the keys whose pseudonyms need not be checked: see [Table.FindMissingKeys].
	AllowedMissingKeys []string
	// Progress is optional. Its calls are not concurrent, must not block, and end before the erasure returns.
	Progress func(Progress)
}

// Stage is a part of an erasure.
type Stage string

// Values of Stage, in their order. An erasure searches again if someone else has changed a file.
const (
	// StageScores erases scores. It counts exchanges instead of files.
	StageScores Stage = "scores"
	// StageWaiting lasts until other erasures, retention and merges have finished, and the head is flushed.
	StageWaiting   Stage = "waiting"
	StageSearching Stage = "searching"
	StageRewriting Stage = "rewriting"
	// StagePurging deletes old versions and snapshots.
	StagePurging Stage = "purging"
)

// Progress says how far a running erasure is.
type Progress struct {
	Stage Stage `json:"stage"`
	// Done and Total count the files of the stage. Total is 0 if the stage does not count them.
	Done  int `json:"done"`
	Total int `json:"total"`
}

// brokenCondition matches a word that begins like a condition, such as "user_id=" from an empty variable of a script.
var brokenCondition = regexp.MustCompile(`^[\w.-]+!?=`)

// ParseFilter parses an erasure's filter. Unlike [table.ParseFilter], it joins all search words into one phrase.
func ParseFilter(values url.Values, now time.Time) (table.Filter, error) {
	for _, text := range values[table.SearchParameter] {
		for rest := strings.TrimSpace(text); rest != ""; rest = strings.TrimSpace(rest) {
			var term string
			term, rest = search.CutTerm(rest)
			if term == "OR" || term == "AND" || term == "NOT" {
				return table.Filter{}, table.Invalidf("refusing to erase by a text with %s, which is no operator here: "+
					"erase by one text at a time, or put the whole text in double quotes", term)
			}
			conditions, _ := table.SplitSearch(term)
			start := brokenCondition.FindString(term)
			// Reject a malformed condition, such as user_id= or user_id==42, which would silently miss the user.
			if start != "" && (len(conditions) == 0 || strings.HasPrefix(term, start+"=")) {
				return table.Filter{}, table.Invalidf("refusing to erase by %.100q: write a condition as name=value, "+
					"or put a text in double quotes", term)
			}
		}
	}
	values = table.ExpandSearch(values)
	for _, words := range values[table.SearchParameter] {
		values.Add(table.TextParameter, strings.Join(search.Split(words), " "))
	}
	values.Del(table.SearchParameter)
	return table.ParseFilter(values, now)
}

// Validate rejects requests that are unsafe to erase by, such as an empty filter. The error matches [table.ErrInvalid].
func (r Request) Validate() error {
	if r.Filter.Search != "" {
		return table.Invalidf("refusing to erase by words in any order: give one phrase as %s instead of %s",
			table.TextParameter, table.SearchParameter)
	}
	if len(r.Filter.Exclusions) > 0 {
		return table.Invalidf("refusing to erase with %s: say what to erase with =, < or >", table.WithoutParameter)
	}
	if conditions := r.Filter.TextConditions(); len(conditions) > 0 {
		return table.Invalidf("refusing to erase by %.100q, because later turns resend a text in their history: "+
			"erase by the text alone, or by id. To erase by this very text, put it in double quotes", conditions[0])
	}
	if slices.ContainsFunc(r.Filter.Conditions(), func(c table.Comparison) bool { return c.Field == table.ToolField }) {
		return table.Invalidf("refusing to erase by a called tool: list the requests with find, and erase them by id. " +
			"For an attribute with that name, write metadata.tool")
	}
	hasPeriod := !r.Filter.Since.IsZero() || !r.Filter.Until.IsZero()
	hasField := len(r.Filter.Where) > 0 || len(r.Filter.Comparisons) > 0
	if !hasField && strings.TrimSpace(r.Filter.Text) == "" && !hasPeriod {
		return table.Invalidf("refusing to erase every request: give a text, a field or a period")
	}
	for field, values := range r.Filter.Where {
		if !isOneValue(field, values) {
			return table.Invalidf("refusing to erase by several values of %.100s: erase by one at a time", field)
		}
	}
	for _, id := range r.AllowedMissingKeys {
		if !pseudonym.IsKeyID(id) {
			return table.Invalidf("cannot allow the missing key %.100q: give the 8 digits that follow psn_", id)
		}
	}
	// Reject negations. For example, status!=200 would match every request that still awaits its response, and a
	// misspelled value would match everything.
	if negations := r.Filter.Negations(); len(negations) > 0 {
		return table.Invalidf("refusing to erase by %.100q, which also matches requests that have no %.100s yet: "+
			"say what to erase with =, < or >, as in status>=400", negations[0], negations[0].Field)
	}
	// Reject conditions on scores. Scores are deleted first, so a retry could no longer find their exchanges.
	if len(r.Filter.ScoreConditions()) > 0 {
		return table.Invalidf("refusing to erase by a score: list the requests with find, and erase them by id")
	}
	// Reject to compare an attribute. It would miss the masked values, and the name may be a misspelled column.
	comparesAttribute := func(c table.Comparison) bool { return c.ParsedField().IsMetadata() }
	if i := slices.IndexFunc(r.Filter.Comparisons, comparesAttribute); i >= 0 {
		return table.Invalidf("refusing to erase by %.100q, which compares an attribute and not a column: "+
			"name one value with =, or list the requests with find, and erase them by id", r.Filter.Comparisons[i])
	}
	// A client can call its user "(any)", and a script can pass that ID on.
	if slices.ContainsFunc(r.Filter.Conditions(), table.Comparison.IsWildcard) {
		return table.Invalidf("refusing to erase by the value %[1]s, which stands for every value: name one value. "+
			"If an ID really is %[1]s, erase it as a text", table.AnyValue)
	}
	if r.MaxDelete != nil && *r.MaxDelete < 0 {
		return table.Invalidf("invalid limit %d for the requests to delete: must not be negative", *r.MaxDelete)
	}
	if err := r.validateAllowedAnonymous(); err != nil {
		return err
	}
	return ValidateReason(r.Reason)
}

// RequireLimit rejects an erasure by text without MaxDelete, because a text can match by chance. option is the caller's
// name for MaxDelete. The error matches [table.ErrInvalid].
func (r Request) RequireLimit(option string) error {
	if !r.Filter.HasWords() || r.MaxDelete != nil {
		return nil
	}
	return table.Invalidf("refusing to erase by a text without a limit, because a name such as Son is also in every "+
		"finish_reason: set %s to the most requests that you expect", option)
}

// validateAllowedAnonymous catches a flag that has taken the next argument for its value. For example,
// "--allow-anonymous user_id=42 team=risk" would erase the whole team.
func (r Request) validateAllowedAnonymous() error {
	if len(r.AllowedAnonymous) == 0 {
		return nil
	}
	for _, service := range r.AllowedAnonymous {
		if service == "" || strings.HasPrefix(service, "-") || strings.ContainsAny(service, "=<>,") {
			return table.Invalidf("cannot allow the anonymous requests of %.100q: name a service, or %s", service, AllServices)
		}
	}
	matcher, err := rowfilter.Compile(r.Filter)
	hasPseudonym := slices.ContainsFunc(r.Filter.Conditions(), func(c table.Comparison) bool { return pseudonym.Is(c.Value) })
	if err == nil && !matcher.HasIdentity() && !hasPseudonym {
		return table.Invalidf("cannot allow anonymous requests: only an erasure by user_id or session_id, " +
			"or with a pseudonym key, accepts them")
	}
	return err
}

// ValidateReason checks the reason for an erasure. The error matches [table.ErrInvalid].
func ValidateReason(reason string) error {
	isOneLine := utf8.ValidString(reason) && !strings.ContainsFunc(reason, unicode.IsControl)
	if !isOneLine || len(reason) > maxReasonBytes {
		return table.Invalidf("invalid reason: must be one line of at most %d bytes of UTF-8", maxReasonBytes)
	}
	return nil
}
