/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"net/url"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// The paths that the tabs, or the pages of several packages, link to.
const (
	ModelsPath   = "/models"
	UsagePath    = "/usage"
	FeaturesPath = "/features"
	ReplaysPath  = "/replays"
	// ComparePath replays the exchanges that the filter in its URL selects.
	ComparePath = "/compare"
)

const (
	// BeforeParameter selects a later page of a list. Its value identifies the last row of the previous page.
	BeforeParameter = "_before"
	// DayParameter is a date in UTC on which a conversation has a turn. Without it, the whole table is searched.
	DayParameter = "_day"
	// ReplayParameter is the name of an earlier replay of a request, whose values the form "Send again" starts with.
	ReplayParameter = "_replay"
)

// ExchangePath returns the path of an exchange's page.
func ExchangePath(key table.Key) string {
	return "/exchange/" + url.PathEscape(key.String())
}

// ResendPath returns the path of the form "Send again" for an exchange.
func ResendPath(key table.Key) string {
	return ExchangePath(key) + "/resend"
}

// ConversationPath returns the path of a conversation's page.
func ConversationPath(id string) string {
	return "/conversation/" + url.PathEscape(id)
}

// ConversationURL returns the URL of a conversation's page. at is one turn's time, where the search for others starts.
func ConversationURL(filter Filter, id string, at time.Time) string {
	return filter.PageURL(ConversationPath(id), DayParameter, at.UTC().Format(time.DateOnly))
}

// CompareConversationURL returns the URL of the form that replays a whole conversation.
func CompareConversationURL(id string) string {
	return ComparePath + "?" + url.Values{table.ConversationIDColumn.Name: {id}, table.SinceParameter: {AllTime}}.Encode()
}
