/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"fmt"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

func (c *Comparison) describeSessions() string {
	return fmt.Sprintf("%s on WebSockets or gRPC streams may have failed, but the messages were not logged. "+
		"To compare only the other requests, add the filter unsplit!=(any), with quotes in a shell",
		strutil.Count(c.sessions, "session"))
}

func (c *Comparison) describeMissing(evidence string) string {
	field := c.Field
	if field == revisionField {
		field = "Revision"
	}
	return fmt.Sprintf("No such %s: %s. Check the name.", field, evidence)
}

// Notes returns sentences on the limits of the verdicts. It does not repeat [usage.Report.Warnings].
func (c *Comparison) Notes() []string {
	var notes []string
	if c.sessions > 0 {
		notes = append(notes, c.describeSessions()+".")
	}
	if c.lacksBodies {
		notes = append(notes, emptyBodiesAdvice+".")
	}
	if len(c.Pairs) == 0 && c.isNamed {
		evidence := fmt.Sprintf("neither %.100q nor %.100q has logged a matching request in this period",
			c.names[0], c.names[1])
		return append(notes, c.describeMissing(evidence))
	}
	if len(c.Pairs) == 0 {
		return append(notes, fmt.Sprintf("There is nothing to compare: no service has two such values of %s.", c.Field))
	}
	notes = append(notes, "The verdicts treat requests as independent, "+
		"so sticky routing or a batch that fails together can cause a false one.")
	if c.Pairs[0].Verdict == Worse && len(c.services()) > 1 {
		notes = append(notes, "Each service is evaluated on its own, so among several, one can look worse by chance.")
	}
	if c.Report.Total.Cancelled+c.Report.Total.WithoutResponse > 0 {
		notes = append(notes, "The failure rate leaves out the requests that were cancelled or have no response.")
	}
	if c.hasUnknownAPI {
		notes = append(notes, "Sidenote has no decoder for this API, so errors inside a 200 response may be uncounted.")
	}
	if len(c.Report.Total.Scores) > 0 {
		notes = append(notes, "The verdicts ignore scores: compare their means yourself.")
	}
	if c.unpaired > 0 && !c.isNamed {
		notes = append(notes, fmt.Sprintf("Each %s that has only one %s is left out: %d in all.",
			strings.Join(c.Report.By[:len(c.Report.By)-1], "/"), c.Field, c.unpaired))
	}
	return notes
}
