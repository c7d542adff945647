/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

const (
	// maxOpeningMessages ends the opening of a history in which the model does not answer early.
	maxOpeningMessages = 16
	// slackDivisor sets how far a request may outgrow its limit between two cuts. Each cut moves all later messages.
	slackDivisor = 16
)

// HistoryCutter makes a chat request fit a size limit while it arrives. It removes as few whole messages as it can,
// beginning with the oldest one after the opening, and never the last one. All other bytes are unchanged, and the
// result does not depend on when Cut is called. docs/reference/bodies.md specifies the rule.
//
// The opening is what links a request to its conversation: the messages up to the user's first, the model's answer,
// and the message that shows where this answer ends. Of [system, user, call, result, call, result], it is the first
// four.
//
// A nil HistoryCutter removes nothing. A HistoryCutter is not safe for concurrent use.
type HistoryCutter struct {
	api      Protocol
	maxBytes int
	// gap is the offset at which the opening ends. It is 0 until the first cut.
	gap int
	// isInMessage is true while a message has been removed only as far as it has arrived. scanner finds its end.
	isInMessage bool
	scanner     jsonview.ValueScanner
	hasFailed   bool
	savedBytes  int64
}

// NewHistoryCutter returns a HistoryCutter for a limit of maxBytes, or nil if the request is not a chat.
func (d Decoder) NewHistoryCutter(maxBytes int64) *HistoryCutter {
	if d.operation != OperationChat || d.Protocol().HistoryField() == "" {
		return nil
	}
	return &HistoryCutter{api: d.Protocol(), maxBytes: int(maxBytes)}
}

// MayCutField reports whether a HistoryCutter can move another value to a dotted path, such as messages.9.name.
func (d Decoder) MayCutField(path string) bool {
	rest, isInHistory := strings.CutPrefix(path, d.Protocol().HistoryField()+".")
	return isInHistory && !hasAnyPrefix(rest, "0.", "1.") // Every opening has these two.
}

// SlackBytes returns by how much the request should be allowed to exceed the limit before Cut is called again.
func (c *HistoryCutter) SlackBytes() int64 {
	if c == nil || c.hasFailed {
		return 0
	}
	return int64(c.maxBytes / slackDivisor)
}

// SavedBytes returns the size of the removed messages. It returns 0 and false if the request is not usable as it is: a
// message is half removed, or the opening and the last message do not fit.
func (c *HistoryCutter) SavedBytes() (size int64, isUsable bool) {
	switch {
	case c == nil:
		return 0, true
	case c.hasFailed || c.isInMessage:
		return 0, false
	default:
		return c.savedBytes, true
	}
}

// Cut removes messages from data in place, until it fits the limit. data is the previous result, followed by what has
// arrived since. Its last pendingBytes may still change, so they stay and do not count. Call Cut a last time when the
// request has ended.
func (c *HistoryCutter) Cut(data []byte, pendingBytes int) []byte {
	text := jsonview.View(data[:len(data)-pendingBytes])
	if c == nil || c.hasFailed {
		return data
	}
	if !c.isInMessage && len(text) <= c.maxBytes {
		return data
	}
	if c.gap == 0 {
		_, c.gap = c.FindOpening(text)
		c.hasFailed = c.gap == 0 || c.gap > c.maxBytes
	}

	rest := text[c.gap:]
	for !c.hasFailed && rest != "" && (c.isInMessage || c.gap+len(rest) > c.maxBytes) {
		rest = c.skipMessage(rest)
	}
	// Delete even after a failure, so that no half of a message hides the fields that follow.
	end := len(text) - len(rest)
	c.savedBytes += int64(end - c.gap)
	return slices.Delete(data, c.gap, end)
}

// FindOpening returns the offsets of the opening with its comma, or zeros if text ends earlier or no message follows.
func (c *HistoryCutter) FindOpening(text string) (start, end int) {
	list := gjson.Get(text, c.api.HistoryField())
	if !list.IsArray() {
		return 0, 0
	}
	start = list.Index + len("[")
	rest := text[start:]
	var hasQuestion, hasAnswer, hasEnded bool
	for count := 0; count < maxOpeningMessages && !hasEnded; count++ {
		after := c.skipMessage(rest)
		if c.hasFailed || c.isInMessage {
			return 0, 0
		}
		for _, message := range c.decodeElement(rest[:len(rest)-len(after)]) {
			isAnswer := message.Role == llm.RoleAssistant
			hasEnded = hasAnswer && !isAnswer
			if hasQuestion && isAnswer {
				hasAnswer = true
			}
			hasQuestion = hasQuestion || message.Role == llm.RoleUser
		}
		rest = after
	}
	return start, len(text) - len(rest)
}

// decodeElement returns the messages of the element of the history with which text begins.
func (c *HistoryCutter) decodeElement(text string) []llm.Message {
	var fragments Collector
	var decoded Payload
	fragments.ReadTurn(c.api, jsonview.Parse(jsonview.DropRepeatedKeys(jsonview.Bytes(text))), &decoded)
	fragments.FlushMessage(llm.RoleAssistant, &decoded)
	return decoded.Messages
}

// skipMessage returns what follows the current message and its comma, or "" if they continue beyond text. It sets
// hasFailed if the message is the last one, or is not an object.
func (c *HistoryCutter) skipMessage(text string) (rest string) {
	if !c.isInMessage && !jsonview.StartsWithContainer(text) {
		c.hasFailed = true
		return text
	}
	if awaitsComma := c.isInMessage && c.scanner.Depth == 0; !awaitsComma {
		length, _ := c.scanner.Scan(text)
		text = text[length:]
	}
	text = strings.TrimLeft(text, jsonview.LeadingSpace)
	rest, hasComma := strings.CutPrefix(text, ",")
	c.isInMessage = text == ""
	c.hasFailed = !c.isInMessage && !hasComma
	return rest
}
