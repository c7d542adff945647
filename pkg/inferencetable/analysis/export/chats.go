/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/history"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replayable"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// The reasons to skip an exchange, besides reasonsByInexactness.
const (
	reasonNoChat         = "not a chat"
	reasonChatFailed     = "failed"
	reasonChatNotStored  = "body not stored"
	reasonChatNoMedia    = "media or log probabilities not stored"
	reasonChatShortened  = "older messages not stored"
	reasonChatRedacted   = "redacted message, tool name or body"
	reasonChatPrefill    = "prefilled answer"
	reasonChatUnfinished = "unfinished answer"
	reasonChatEmpty      = "empty answer"
	reasonChatDuplicate  = "duplicate"
	reasonChatWarmUp     = string(replayable.WarmUp)
	reasonMissingHistory = "previous response not available"
)

const (
	// maxRememberedAnswers bounds chatWriter.weightOffsets and chatWriter.nullOffsets.
	maxRememberedAnswers = 200_000
	// alreadyWeighted is the value in chatWriter.weightOffsets for an answer whose training weight is already 1.
	alreadyWeighted = -1

	// A line without tools contains one of these strings. They are equally long, so they can be swapped in place.
	emptyTools = `"tools":"[]"`
	nullTools  = `"tools":null`
)

// WriteChats writes conversations as JSON lines for fine-tuning, newest first. Each line is one logged request with its
// history and its answer. A turn gets no line of its own if a later turn's history contains it, with the same system
// prompt, tools and settings, and neither the answer nor its copy has reasoning. Many clients do not resend reasoning,
// and templates such as Qwen3's drop it from earlier turns.
//
// The answer of each exported exchange has the training weight 1 in exactly one line, so that it is learned once. All
// other assistant messages have the weight 0. Memory does not grow with the number of conversations.
func (e *Exporter) WriteChats(ctx context.Context, out io.WriterAt) (*Summary, error) {
	w := newChatWriter(out)
	exchanges := e.read(ctx, table.Query{Filter: e.Filter, WithScores: true}, w.summary)
	for x, err := range history.NewResolver(ctx, e.Querier).ResolveNewestFirst(ctx, exchanges) {
		if err != nil {
			return nil, err
		}
		if err := w.add(x); err != nil {
			return nil, fmt.Errorf("write conversation: %w", err)
		}
	}
	if err := w.finish(); err != nil {
		return nil, fmt.Errorf("finish conversations: %w", err)
	}
	return w.summary, nil
}

// chatWriter writes exchanges, which must arrive newest first, as JSON lines. A conversation's newest exchange already
// contains all earlier answers. They are written with the training weight 0, and remembered only by their hashes. When
// an earlier answer's own exchange arrives, its weight in the file is overwritten with 1.
//
// transcript.Builder is not used, because it mixes several requests, and keeps the bodies of every open conversation.
type chatWriter struct {
	out io.WriterAt
	// size is the number of bytes in out.
	size    int64
	summary *Summary
	// weightOffsets maps the digest of each answer in out to the offset of its weight.
	weightOffsets *lru.Cache[table.Digest, int64]
	// hasTools is true once a line with tools was written. nullOffsets locates nullTools in earlier lines.
	hasTools    bool
	nullOffsets []int64
	// omittedChoices counts the alternative answers that were skipped in exchanges that were otherwise exported.
	omittedChoices int
}

// dialogue is a request with its answers.
type dialogue struct {
	// source identifies the exchange. Only dialogues with the same scope share a line, or count as duplicates.
	source chatSource
	scope  table.Digest
	chat
	answers []answer
	scores  []table.Score
	// isRedacted tells a placeholder from the same characters in ordinary text.
	isRedacted bool
}

func newChatWriter(out io.WriterAt) *chatWriter {
	weightOffsets, _ := lru.New[table.Digest, int64](maxRememberedAnswers) // The size is valid.
	return &chatWriter{out: out, summary: &Summary{}, weightOffsets: weightOffsets}
}

func (w *chatWriter) add(x *table.Exchange) error {
	d, reason := readDialogue(x, checkOperation, checkResponse)
	if reason != "" {
		w.summary.skip(reason, 1)
		return nil
	}
	return w.write(d)
}

// checkOperation returns a reason to skip an exchange that is not one turn of a chat, or "".
func checkOperation(x *table.Exchange) (reason string) {
	isUnknown := x.Path == "" && len(x.RequestBody().Data) == 0
	switch {
	case x.Unsplit != "":
		return table.UnsplitSummary
	case !isUnknown && x.Decoder().Operation() != payload.OperationChat:
		return reasonNoChat
	}
	return ""
}

// checkResponse returns the reason why an exchange has no answer to read, or "".
func checkResponse(x *table.Exchange) (reason string) {
	if x.HasFailed() {
		return reasonChatFailed
	}
	return checkBody(x.ResponseBody(), x.ResponseOmitted)
}

func checkBody(body payload.Body, omitted string) (reason string) {
	switch {
	case omitted == table.OmittedRedaction:
		return reasonChatRedacted
	case omitted == table.OmittedMedia:
		return reasonChatNoMedia
	case omitted == table.OmittedHistory:
		return reasonChatShortened
	case len(body.Data) == 0:
		return reasonChatNotStored
	}
	return ""
}

// readDialogue decodes an exchange into a dialogue with at least one answer, which may be unusable, or returns a reason
// to skip the exchange. Each function in checks runs before decoding, and returns a reason to skip or "".
func readDialogue(x *table.Exchange, checks ...func(*table.Exchange) string) (d *dialogue, reason string) {
	for _, check := range checks {
		if reason = check(x); reason != "" {
			return nil, reason
		}
	}
	scores := slices.DeleteFunc(slices.Clone(x.Scores), table.Score.IsWithdrawn)
	d = &dialogue{source: newChatSource(x), scope: dialogueScope(x), scores: scores, isRedacted: x.Redacted}
	decoder, request, response := x.Decoder(), x.RequestBody(), x.ResponseBody()
	if reason = checkBody(request, x.RequestOmitted); reason != "" {
		return d, reason
	}
	if d.chat, reason = newChat(contents.Chat(decoder, request)); reason != "" {
		return d, reason
	}
	d.settings = llmrequest.TaskSettings(request)
	for _, choice := range contents.Answers(decoder, response) {
		d.answers = append(d.answers, newAnswer(choice))
	}
	if x.Redacted && d.hasRedactedMessage() {
		return d, reasonChatRedacted
	}
	return d, ""
}

// dialogueScope hashes the conversation of an exchange that has a session, and otherwise its user. Without a session, a
// chat can have several conversation IDs: after a restart, at each table server, and at a gateway and its model.
func dialogueScope(x *table.Exchange) table.Digest {
	if x.SessionID != "" {
		return table.NewDigest("conversation", x.Namespace, x.ConversationID)
	}
	return table.NewDigest("user", x.Namespace, x.UserID)
}

// hasRedactedMessage reports whether a whole message or the name of a tool is gone. Placeholders within a text or in
// the arguments of a call leave a conversation usable.
func (d *dialogue) hasRedactedMessage() bool {
	return isWhollyRedacted(d.instructions) ||
		slices.ContainsFunc(d.tools, func(tool llm.Tool) bool { return isWhollyRedacted(tool.Name) }) ||
		slices.ContainsFunc(d.messages, lineMessage.isRedacted) ||
		slices.ContainsFunc(d.answers, func(a answer) bool { return a.message.isRedacted() })
}

func (m lineMessage) isRedacted() bool {
	hasRedactedToolName := m.Role == llm.RoleTool && isWhollyRedacted(m.Name)
	return isWhollyRedacted(m.Content) || hasRedactedToolName ||
		slices.ContainsFunc(m.ToolCalls, func(call lineCall) bool { return isWhollyRedacted(call.Function.Name) })
}

// isWhollyRedacted reports whether a text consists only of one or more redaction placeholders.
func isWhollyRedacted(text string) bool {
	return strings.HasPrefix(text, table.RedactedValue) && strings.Trim(text, "*\n") == ""
}

// write exports each usable answer of a dialogue with the training weight 1. If the answer is already in the file, as
// history of a later turn, its weight is overwritten there. Otherwise the answer gets a new line.
func (w *chatWriter) write(d *dialogue) error {
	line, err := newChatLine(d)
	if err != nil {
		return err
	}
	given := digestHistory(d, line)
	var reasons []string
	for _, answer := range d.answers {
		digest := given.next(answer.message)
		switch offset, isInLine := w.weightOffsets.Get(digest); {
		case answer.skipReason != "":
			reasons = append(reasons, answer.skipReason)
			continue
		case offset == alreadyWeighted:
			reasons = append(reasons, reasonChatDuplicate)
		case isInLine && answer.message.Reasoning == "":
			_, err = w.out.WriteAt([]byte("1"), offset)
		default:
			err = w.writeLine(line, d, answer.message, given.answers)
		}
		if err != nil {
			return err
		}
		w.weightOffsets.Add(digest, alreadyWeighted)
	}

	if len(reasons) == len(d.answers) {
		w.summary.skip(reasons[0], 1)
		return nil
	}
	w.summary.Exchanges++
	w.omittedChoices += len(reasons)
	return nil
}

// writeLine appends a line. earlier holds the digests of the answers in its history.
func (w *chatWriter) writeLine(line chatLine, d *dialogue, answer lineMessage, earlier []table.Digest) error {
	text, weightOffsets, err := line.encode(d, answer)
	if err != nil {
		return err
	}
	for i, digest := range earlier {
		offset, _ := w.weightOffsets.Get(digest)
		w.weightOffsets.Add(digest, cmp.Or(offset, w.size+int64(weightOffsets[i])))
	}
	if d.isRedacted && table.HasPlaceholder(text) {
		w.summary.Placeholders++
	}
	w.hasTools = w.hasTools || len(d.tools) > 0
	if !w.hasTools {
		start := strings.LastIndex(text, emptyTools) // The arguments of a call may have the same field.
		text = text[:start] + nullTools + text[start+len(emptyTools):]
		if len(w.nullOffsets) < maxRememberedAnswers {
			w.nullOffsets = append(w.nullOffsets, w.size+int64(start))
		}
	}
	_, err = w.out.WriteAt([]byte(text), w.size)
	w.size += int64(len(text))
	w.summary.Records++
	return err
}

func (w *chatWriter) finish() error {
	if w.omittedChoices > 0 {
		const note = "Choices that were left out because they are unusable or equal another: %d"
		w.summary.Notes = append(w.summary.Notes, fmt.Sprintf(note, w.omittedChoices))
	}
	w.summary.notePlaceholders("chat")
	if !w.hasTools {
		return nil
	}
	// Replace the earlier nulls, because Hugging Face's datasets rejects a string after only nulls.
	for _, offset := range w.nullOffsets {
		if _, err := w.out.WriteAt([]byte(emptyTools), offset); err != nil {
			return err
		}
	}
	return nil
}

// historyDigest identifies all that a model was given, within its scope: the system prompt, the tools, the
// settings and the messages.
type historyDigest struct {
	// whole is the hash of the entire history. answers[i] is the hash up to and including the assistant's i-th answer.
	whole   table.Digest
	answers []table.Digest
}

func digestHistory(d *dialogue, line chatLine) historyDigest {
	instructions, messages := d.splitInstructions()
	h := historyDigest{whole: table.NewDigest(
		string(d.scope[:]), instructions, line.Tools, line.ResponseFormat, line.ToolChoice, line.Settings)}
	for _, message := range messages {
		h.whole = h.next(message)
		if message.Role == llm.RoleAssistant {
			h.answers = append(h.answers, h.whole)
		}
	}
	return h
}

// next returns the digest of the history with one more message. It leaves out the IDs of calls, which clients replace,
// and which differ between two equal answers.
func (h *historyDigest) next(message lineMessage) table.Digest {
	parts := []llm.Part{{Text: message.Content}}
	for _, call := range message.ToolCalls {
		name, arguments := call.Function.Name, string(call.Function.Arguments)
		parts = append(parts, llm.Part{Kind: llm.PartToolCall, ToolName: name, Text: arguments})
	}
	digest := llmtext.Digest(llm.Message{Role: message.Role, Parts: parts})
	return table.NewDigest(string(h.whole[:]), message.Role, message.Reasoning, string(digest[:]))
}
