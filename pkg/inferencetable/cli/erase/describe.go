/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erase

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const linkedSummary = `
The erasure also deletes %s. A linked request is one of these:
  - a matching request as another service logged it, such as the model behind a gateway
  - a copy that was sent to a model again, to replay or to evaluate it
  - a later call that retrieved the response
  - the request or the response of a match, if the two were stored separately`

func (t *eraseTarget) summary() string {
	subject, verb := "The table", "has"
	if len(t.servers) > 1 {
		subject, verb = fmt.Sprintf("The %d table servers", len(t.servers)), "have"
	}
	matches := strutil.Count(t.matches, "matching request")
	if t.filter.HasWords() {
		matches = "the text in " + t.describeMatches()
	}
	if t.preview.Scores > 0 {
		matches += " with " + strutil.Count(t.preview.Scores, "score")
	}

	switch {
	case t.cluster != nil && t.cluster.IsShared():
		subject += " in namespace " + t.cluster.ServerNamespace
		matches += " of " + t.cluster.String()
	case t.cluster != nil:
		matches += " in " + t.cluster.String()
	case len(t.servers) == 1:
		subject += " at " + t.servers[0].Name
	}
	switch {
	case t.preview.NamedScores == 0:
	case t.preview.IsByText:
		matches += ". The text is in " + strutil.Count(t.preview.NamedScores, "score")
	default:
		matches += ". The user gave " + strutil.Count(t.preview.NamedScores, "score")
	}
	summary := fmt.Sprintf("%s %s %s.", subject, verb, matches)
	if t.preview.Linked > 0 {
		summary += fmt.Sprintf(linkedSummary, strutil.Count(t.preview.Linked, "linked request"))
	}
	if t.unsearchedWarning != "" {
		summary += "\n" + t.unsearchedWarning
	}
	for _, id := range t.missingKeys {
		summary += fmt.Sprintf("\nIt cannot match the pseudonyms of the key %s.", id)
	}
	if len(t.preview.Kept) > 0 {
		summary += fmt.Sprintf("\nIt keeps and lists %s.", strutil.Count(len(t.preview.Kept), "linked request"))
	}
	return summary + t.describeRelated(t.preview.AnonymousInTraces)
}

// describeMatches returns the share of the requests that a text matches, such as "21 of 4,300 requests".
func (t *eraseTarget) describeMatches() string {
	return format.Count(t.matches) + " of " + strutil.Count(t.searched, "request")
}

// describeRelated counts the rows that remain in the matched traces, and gives the command to see them.
func (t *eraseTarget) describeRelated(rows erasure.RelatedRows) (text string) {
	if rows.IsPartial {
		text = fmt.Sprintf("\nOnly %d of the traces were checked for anonymous requests.", erasure.MaxRelatedIDs)
	}
	if rows.Count == 0 {
		return text
	}
	// Name only the first server, because "sidenote find" accepts only one --from. That is enough: the erasure flushes
	// all servers, so any of them can then read every row.
	command := t.commandLine("find", t.servers[:1], t.filter.Only("namespace"), formatConditions(rows.Filter.Values()))
	return text + fmt.Sprintf("\nIt keeps %s of the matched traces. To see them:\n  %s --limit 0",
		strutil.Count(rows.Count, "anonymous request"), command)
}

func (t *eraseTarget) describeRedacted(rows erasure.RedactedRows) string {
	parameters, _ := url.ParseQuery(rows.Filter) // The server has encoded the query.
	command := t.commandLine("find", t.servers[:1], t.filter.Only("namespace"), formatConditions(parameters))
	return fmt.Sprintf("Kept %s in which the value that you erase by is redacted. To see them:\n  %s --limit 0\n",
		strutil.Count(rows.Exchanges, "request"), command)
}

// describeErasureByUser gives the command that erases the pseudonyms of the address in the text.
func (t *eraseTarget) describeErasureByUser(keyFiles []string) string {
	byUser := t.filter.WithoutTexts().With("user_id", t.filter.Text)
	command := t.commandLine("erase", t.servers, t.filter.Only("namespace"), formatConditions(byUser.Values()))
	if len(keyFiles) == 0 {
		keyFiles = []string{"KEY_FILE"}
	}
	for _, path := range keyFiles {
		command += " --pseudonym-key-file " + strutil.ShellWord(path)
	}
	return "A text does not match its pseudonym. Erase by user too, or by the attribute that has the address:\n  " + command
}

func formatConditions(parameters url.Values) (conditions []string) {
	for name, values := range parameters {
		for _, value := range values {
			conditions = append(conditions, table.ParameterComparison(name, value).String())
		}
	}
	slices.Sort(conditions)
	return conditions
}

// describeKept returns a comment about an exchange, and the command that erases it, or shows it if it may be a stranger's.
func (t *eraseTarget) describeKept(x erasure.KeptExchange) (comment, command string) {
	if x.Reason == erasure.KeptPossibleTurn || x.Reason == erasure.KeptPossibleEarlierTurn {
		find := t.commandLine("find", t.servers[:1], x.Namespace, []string{"conversation_id=" + x.ConversationID})
		return string(x.Reason) + ": review the turns, and erase by id", find + " --limit 0"
	}
	// Select by more than the ID, because a client of KServe's logger can give many exchanges the same ID.
	var conditions []string
	for _, condition := range [][2]string{
		{"namespace", x.Namespace}, {"service", x.Service}, {"component", x.Component},
		{"correlation_id", x.CorrelationID}, {"time", x.Time.Time().Format(time.RFC3339Nano)},
	} {
		if name, value := condition[0], condition[1]; value != "" {
			conditions = append(conditions, name+"="+value)
		}
	}
	comment = string(x.Reason)
	if x.Reason == erasure.KeptOtherTeam {
		comment += ". A client can have chosen the ID that links it: check the request first"
	}
	return comment, t.commandLine("erase", t.servers, x.Namespace, conditions)
}

// commandLine returns a command that selects some rows of a namespace from this table.
func (t *eraseTarget) commandLine(
	name string, servers []*tableclient.Server, rowNamespace string, conditions []string,
) string {
	words := []string{"sidenote", name}
	if t.cluster != nil {
		namespace := t.cluster.ServerNamespace
		if rowNamespace == t.cluster.Namespace {
			namespace = rowNamespace
		}
		words = append(words, "--context", t.cluster.Context, "-n", namespace)
	}
	for _, server := range servers {
		if server.URL != nil {
			withoutCredentials := url.URL{Scheme: server.URL.Scheme, Host: server.URL.Host, Path: server.URL.Path}
			words = append(words, "--from", withoutCredentials.String())
		}
	}
	for _, condition := range conditions {
		words = append(words, "--where", condition)
	}
	for i, word := range words {
		words[i] = strutil.ShellWord(word)
	}
	return strings.Join(words, " ")
}
