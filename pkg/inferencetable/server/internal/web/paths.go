/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"net/url"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// The paths that the tabs, or the pages of several packages, link to.
const (
	modelsPath   = "/models"
	usagePath    = "/usage"
	featuresPath = "/features"
	replaysPath  = "/replays"
	// comparePath replays the exchanges that the filter in its URL selects.
	comparePath = "/compare"
)

const (
	// beforeParameter selects a later page of a list. Its value identifies the last row of the previous page.
	beforeParameter = "_before"
	// dayParameter is a date in UTC on which a conversation has a turn. Without it, the whole table is searched.
	dayParameter = "_day"
	// replayParameter is the name of an earlier replay of a request, whose values the form "Send again" starts with.
	replayParameter = "_replay"
)

// exchangePath returns the path of an exchange's page.
func exchangePath(key table.Key) string {
	return "/exchange/" + url.PathEscape(key.String())
}

// resendPath returns the path of the form "Send again" for an exchange.
func resendPath(key table.Key) string {
	return exchangePath(key) + "/resend"
}

// conversationPath returns the path of a conversation's page.
func conversationPath(id string) string {
	return "/conversation/" + url.PathEscape(id)
}

// conversationURL returns the URL of a conversation's page. at is one turn's time, where the search for others starts.
func conversationURL(filter urlFilter, id string, at time.Time) string {
	return filter.pageURL(conversationPath(id), dayParameter, at.UTC().Format(time.DateOnly))
}

// compareConversationURL returns the URL of the form that replays a whole conversation.
func compareConversationURL(id string) string {
	return comparePath + "?" + url.Values{table.ConversationIDColumn.Name: {id}, table.SinceParameter: {allTime}}.Encode()
}
