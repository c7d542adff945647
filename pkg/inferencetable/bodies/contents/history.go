/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package contents

import (
	"slices"
	"sort"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// maxCachedRequests is enough for an AI agent whose requests alternate with a few sub-agents' requests.
const maxCachedRequests = 4

// HistoryCache decodes the requests of a conversation. Each of them repeats the earlier messages, and the cache only
// compares those bytes instead of decoding them again. The zero value is ready. It is not safe for concurrent use.
type HistoryCache struct {
	// requests is ordered newest first.
	requests []*cachedRequest
}

// cachedRequest is a decoded chat request, with its JSON split into the message array and the text around it.
type cachedRequest struct {
	decoder payload.Decoder
	// head ends with the opening bracket of the array, and tail begins with the closing one.
	head, elements, tail string
	// envelope is the request decoded without its array of messages. messages and tools come from that array.
	envelope payload.Payload
	messages []llm.Message
	tools    []llm.Tool
	// checkpoints are the places where decoding can resume, in ascending order.
	checkpoints []checkpoint
}

// checkpoint records how many messages and tools a prefix of cachedRequest.elements decodes to.
type checkpoint struct {
	bytes, messages, tools int
}

// Request returns what [Request] does. The cache retains up to four bodies, which must not be
// modified afterwards. Neither must the results, because they share memory.
func (h *HistoryCache) Request(d payload.Decoder, body payload.Body) payload.Payload {
	historyField := d.Protocol().HistoryField()
	if historyField == "" || d.Operation() != payload.OperationChat {
		return Request(d, body)
	}
	text := jsonview.View(body.InUTF8().Data)
	request := &cachedRequest{decoder: d, head: h.findHead(d, historyField, text)}
	if request.head == "" {
		return Request(d, body)
	}
	rest := text[len(request.head):]

	base, shared := h.findBase(d, rest)
	if shared > 0 {
		request.checkpoints = slices.Clone(base.checkpoints[:shared])
		request.messages = slices.Clone(base.messages[:base.checkpoints[shared-1].messages])
		request.tools = slices.Clone(base.tools[:base.checkpoints[shared-1].tools])
	}
	if !request.decodeElements(rest) || !request.decodeEnvelope(base) {
		return Request(d, body)
	}

	if base != nil && 2*shared >= len(base.checkpoints) {
		h.requests = slices.DeleteFunc(h.requests, func(cached *cachedRequest) bool { return cached == base })
	}
	h.requests = slices.Insert(h.requests[:min(len(h.requests), maxCachedRequests-1)], 0, request)

	p := request.envelope
	p.Messages, p.Tools = slices.Concat(p.Messages, request.messages), slices.Concat(p.Tools, request.tools)
	return p
}

// findHead returns a request's JSON up to and including the "[" of its message array, or "" if it has no such array.
func (h *HistoryCache) findHead(d payload.Decoder, historyField, text string) string {
	for _, cached := range h.requests {
		if cached.decoder == d && strings.HasPrefix(text, cached.head) {
			return text[:len(cached.head)]
		}
	}
	if !strings.HasPrefix(text, "{") {
		return ""
	}
	for name, value := range jsonview.Fields(gjson.Parse(text)) {
		if value.IsArray() && name == historyField {
			return text[:value.Index+1]
		}
	}
	return ""
}

// findBase returns the cached request whose message array shares the longest prefix with elements, or nil. shared is
// the number of its checkpoints, the offsets at which decoding can resume, that lie within this prefix.
func (h *HistoryCache) findBase(d payload.Decoder, elements string) (base *cachedRequest, shared int) {
	for _, cached := range h.requests {
		if cached.decoder != d {
			continue
		}
		length := strutil.CommonPrefixLen(cached.elements, elements)
		count := sort.Search(len(cached.checkpoints), func(i int) bool { return cached.checkpoints[i].bytes > length })
		if count > shared {
			base, shared = cached, count
		}
	}
	return base, shared
}

// decodeElements resumes at the last checkpoint. It returns false if the array is truncated, contains a non-object,
// repeats a key, yields no message, or reaches a limit on the number of messages, checkpoints or tools.
func (r *cachedRequest) decodeElements(text string) bool {
	var c payload.Collector
	p := payload.Payload{Messages: r.messages, Tools: r.tools}
	offset := 0
	if len(r.checkpoints) > 0 {
		offset = r.checkpoints[len(r.checkpoints)-1].bytes
	}

	for {
		rest := strings.TrimLeft(text[offset:], " \t\r\n,")
		offset = len(text) - len(rest)
		if !strings.HasPrefix(rest, "{") {
			break
		}
		var scanner jsonview.ValueScanner
		length, hasEnded := scanner.Scan(rest)
		if !hasEnded || rest[length-1] != '}' || repeatsKey(rest[:length]) {
			return false
		}
		offset += length

		// The clone keeps a message from retaining the whole body.
		element := gjson.Parse(strings.Clone(rest[:length]))
		requestDecoder{Decoder: r.decoder}.collectTurn(&c, element, &p)
		if !c.HasReadAnswer {
			r.checkpoints = append(r.checkpoints, checkpoint{bytes: offset, messages: len(p.Messages), tools: len(p.Tools)})
		}
		if len(p.Messages) >= payload.MaxMessages/2 || len(r.checkpoints) >= payload.MaxMessages || p.Truncated {
			return false
		}
	}
	c.FlushMessage(llm.RoleAssistant, &p)

	r.messages, r.tools, r.elements, r.tail = p.Messages, p.Tools, text[:offset], text[offset:]
	return strings.HasPrefix(r.tail, "]") && len(r.messages) > 0
}

// decodeEnvelope decodes the fields outside the message array. It returns false if they contain a message other than a
// system prompt or tool definitions. base is nil, or an earlier request to copy from if these fields are unchanged.
func (r *cachedRequest) decodeEnvelope(base *cachedRequest) bool {
	if base != nil && base.head == r.head && base.tail == r.tail {
		r.envelope = base.envelope
		return true
	}
	body := payload.Body{Data: []byte(r.head + r.tail)}
	if repeatsKey(jsonview.View(body.Data)) {
		return false
	}
	r.envelope = payload.Payload{Metadata: r.decoder.RequestMetadata(body)}
	requestDecoder{Decoder: r.decoder}.decodeProtocol(body, &r.envelope)
	return !slices.ContainsFunc(r.envelope.Messages, func(message llm.Message) bool {
		return message.Role != llm.RoleSystem && message.Role != "tools"
	})
}

func repeatsKey(text string) bool {
	return len(jsonview.DropRepeatedKeys(jsonview.Bytes(text))) < len(text)
}
