/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"bytes"
	"encoding/json"
	"fmt"
	"html/template"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// functions are what the templates call.
var functions = template.FuncMap{
	"bytes": sizeOf, "clock": clock, "compare": compare, "duration": durationOf, "outcome": outcomeOf, "link": link, "name": nameOf,
	"pair": pairOf, "side": sideOf, "tokens": tokensOf,
	"percent": func(share float64) string { return fmt.Sprintf("%.0f%%", max(100*share, 1)) },
	"micros":  func(m table.Micros) int64 { return int64(m) },
}

// maxShown bounds the texts of a page, in bytes. Whoever wants more saves the body.
const maxShown = 1 << 20

// room is how many bytes of texts a page still has room for.
type room int

// take returns the beginning of a text for which there is room.
func (r *room) take(text string) string {
	if len(text) <= int(*r) {
		*r -= room(len(text))
		return text
	}
	text = strings.ToValidUTF8(text[:*r], "") + "…"
	*r = 0
	return text
}

// form is how an exchange is shown.
type form struct{ Name, Label string }

// forms are as people read a conversation, and then as every body is shown.
var forms = []form{{"chat", "Chat"}, {"text", "Text"}, {"json", "Formatted"}, {"raw", "Raw"}}

// clock returns the time of an exchange: the day, too, if it isn't today. In a browser it becomes that of the reader's zone.
func clock(m table.Micros) string {
	at, now := m.Time(), time.Now().UTC()
	if at.Format(time.DateOnly) == now.Format(time.DateOnly) {
		return at.Format("15:04:05 UTC")
	}
	return at.Format("2 Jan 15:04:05 UTC")
}

func durationOf(ms *int64) string {
	switch {
	case ms == nil:
		return ""
	case *ms < 1000:
		return fmt.Sprintf("%d ms", *ms)
	}
	return fmt.Sprintf("%.1f s", float64(*ms)/1000)
}

func sizeOf(n *int64) string {
	switch {
	case n == nil:
		return ""
	case *n < 1000:
		return fmt.Sprintf("%d bytes", *n)
	case *n < 1_000_000:
		return fmt.Sprintf("%.1f kB", float64(*n)/1e3)
	}
	return fmt.Sprintf("%.1f MB", float64(*n)/1e6)
}

func tokensOf(x *table.Exchange) string {
	if x.InputTokens == nil || x.OutputTokens == nil {
		return ""
	}
	return fmt.Sprintf("%d in, %d out", *x.InputTokens, *x.OutputTokens)
}

// outcome is the status of an exchange as the page shows it.
type outcome struct{ Class, Label, Title string }

func outcomeOf(x *table.Exchange) outcome {
	label := fmt.Sprint(x.Status)
	switch {
	case x.Failed == nil:
		return outcome{"waiting", "…", "No response has come yet"}
	case *x.Failed && x.Status == 0:
		return outcome{"bad", "failed", "The model gave no response"}
	case *x.Failed && x.Status < 300:
		return outcome{"bad", label + " broken", "The response broke off, or has an error inside"}
	case *x.Failed:
		return outcome{"bad", label, "Failed"}
	case x.Status == 0:
		return outcome{"good", "ok", "Answered"}
	}
	return outcome{"good", label, "Answered"}
}

// side is the request or the response of an exchange.
type side struct {
	Name, Title, Address string
	Type, Text, Omitted  string
	Bytes                *int64
	Binary, Cut          bool
	Pictures             pictures
}

func sideOf(x *table.Exchange, name, form string) side {
	address := addressOf(x) + "/" + name
	s := side{"request", "Request", address, x.RequestType, x.Request, x.RequestOmitted, x.RequestBytes, len(x.RequestBinary) > 0, false, picturesIn(x, "request")}
	if name == "response" {
		s = side{"response", "Response", address, x.ResponseType, x.Response, x.ResponseOmitted, x.ResponseBytes, len(x.ResponseBinary) > 0, false, picturesIn(x, "response")}
	}
	if s.Binary && form != "raw" {
		s.Text = x.Input
		if name == "response" {
			s.Text = x.Output
		}
	}
	if form != "raw" {
		s.Text = indented(s.Text)
	}
	left := room(maxShown)
	s.Cut = len(s.Text) > maxShown
	s.Text = left.take(s.Text)
	return s
}

// link returns the address of an exchange, with the filter of the list that it was chosen from.
func link(x *table.Exchange, f table.Filter, form string) string {
	values := f.Values()
	if form != "" {
		values.Set("_as", form)
	}
	return addressOf(x) + query(values)
}

// addressOf returns the address of an exchange. An id of dots alone would be a step back in it.
func addressOf(x *table.Exchange) string {
	return fmt.Sprintf("/exchange/%d-%s", x.Time, url.PathEscape(x.CorrelationID))
}

// indented returns JSON as people read it, and any other text as it is. So is JSON that would become mostly spaces: each
// value is on a line of its own, behind as many spaces as it is deep.
func indented(text string) string {
	const most = 10 // times as long
	if len(text) > maxShown {
		return text // Nobody sees its end.
	}
	depth, spaces, quoted := 0, 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			quoted = !quoted
		case quoted && c == '\\':
			i++
		case quoted:
		case c == '{' || c == '[':
			depth++
			spaces += 2 * depth
		case c == '}' || c == ']':
			depth--
			spaces += 2 * depth
		case c == ',':
			spaces += 2 * depth
		}
	}
	var b bytes.Buffer
	if spaces > most*len(text) || json.Indent(&b, []byte(text), "", "  ") != nil {
		return text
	}
	return flat.ReplaceAllStringFunc(b.String(), func(list string) string {
		return "[" + strings.Join(strings.Fields(list[1:len(list)-1]), " ") + "]"
	})
}

// flat is an indented list of numbers. It is on one line, or a small tensor would fill a page.
var flat = regexp.MustCompile(`\[\n[^\[\]{}"]+\]`)

// few returns the attributes that a row of the list has room for. Each is a link with the whole filter.
func few(metadata map[string]string) map[string]string {
	const most = 20
	if len(metadata) <= most {
		return metadata
	}
	first := make(map[string]string, most)
	for _, name := range slices.Sorted(maps.Keys(metadata))[:most] {
		first[name] = metadata[name]
	}
	return first
}
