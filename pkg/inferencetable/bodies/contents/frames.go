/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package contents

import (
	"cmp"
	"hash/maphash"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// collectResponse decodes a response by calling collect for each frame. mayBeCumulative says that the body is a stream
// of an unknown API, whose frames may repeat the text so far.
func collectResponse(
	body payload.Body, mayBeCumulative bool, p *payload.Payload, collect func(*payload.Collector, gjson.Result),
) {
	unknown := newFrameJoiner()
	c := payload.Collector{IsStream: p.IsStream, OnUnknown: func(at payload.Position, value gjson.Result, depth int) {
		unknown.add(int(maphash.Comparable(unknown.seed, at)), value, depth)
	}}
	for frame := range bodyparse.Frames(terminated(body.Data)) {
		collect(&c, frame)
	}
	if mayBeCumulative {
		dropRepeatedPrefixes(c.Fragments)
	}
	c.FlushResponse(p)
	p.SearchText = strutil.JoinLines(unknown.splitTexts(), strings.Join(c.Withdrawn, "\n"))
}

// dropRepeatedPrefixes keeps only the last piece of each cumulative text, such as "On", "On Fri", "On Friday.". Pieces
// that never change stay, because "0", "0", "0" is more likely to be "000".
func dropRepeatedPrefixes(fragments []payload.Fragment) {
	for i := range fragments {
		f := &fragments[i]
		if f.CumulativeText != "" && f.HasGrown {
			f.Text = []byte(f.CumulativeText)
		}
	}
}

// isJSONLines reports whether one JSON object is followed by another.
func isJSONLines(data []byte) bool {
	if jsonview.FirstKey(data) == "" {
		return false
	}
	var scanner jsonview.ValueScanner
	n, _ := scanner.Scan(jsonview.View(data))
	return jsonview.FirstKey(data[n:]) != ""
}

// joinFrames extracts the text from a stream of an unknown API. It concatenates the strings at the same JSON path
// across frames, so that split words become searchable, and returns one line per path. If each string begins with the
// previous one, as a model's name does, only the last is kept. Non-JSON data is concatenated too. Fields named "type"
// are skipped.
func joinFrames(data []byte) string {
	joiner := newFrameJoiner()
	text := string(data)
	for frame := range bodyparse.Frames(text + `"`) {
		joiner.add(0, frame, jsonview.MaxDepth)
	}
	joiner.addTextEvents(text)
	return joiner.joinedTexts()
}

// joinTextEvents is joinFrames for only the server-sent events whose data is no JSON object.
func joinTextEvents(data []byte) string {
	joiner := newFrameJoiner()
	joiner.addTextEvents(string(data))
	return joiner.joinedTexts()
}

// frameJoiner joins the strings at the same JSON path across frames, in one assembler fragment per path.
type frameJoiner struct {
	payload.Assembler
	seed maphash.Seed
}

func newFrameJoiner() *frameJoiner {
	return &frameJoiner{seed: maphash.MakeSeed()}
}

// joinedTexts returns the joined texts, one per line.
func (j *frameJoiner) joinedTexts() string {
	lines := make([]string, len(j.Fragments))
	for i, f := range j.Fragments {
		lines[i] = cmp.Or(f.CumulativeText, string(f.Text))
	}
	return strutil.ValidUTF8(strings.Join(lines, "\n"))
}

// splitTexts returns the joined texts, one per line. It skips those that the last frame holds in full, such as a model
// name.
func (j *frameJoiner) splitTexts() string {
	var lines []string
	for _, f := range j.Fragments {
		if f.CumulativeText == "" {
			lines = append(lines, strutil.ValidUTF8(string(f.Text)))
		}
	}
	return strings.Join(lines, "\n")
}

func (j *frameJoiner) add(pathHash int, value gjson.Result, depth int) {
	if value.Type != gjson.JSON {
		j.addString(pathHash, elideMedia("", value.Str))
		return
	}
	if depth == 0 {
		j.addString(pathHash, value.Raw)
		return
	}
	type pathElement struct {
		parent, position, index int
		name                    string
	}
	// Make the "index" field part of the path, to keep the interleaved frames of different choices apart.
	index := 0
	if value.IsObject() && depth < jsonview.MaxDepth {
		index = int(value.Get("index").Int())
	}
	for key, child := range value.ForEach {
		if key.Str == "type" && child.Type == gjson.String {
			continue
		}
		element := pathElement{parent: pathHash, position: int(key.Num), index: index, name: key.Str}
		j.add(int(maphash.Comparable(j.seed, element)), child, depth-1)
	}
}

// addTextEvents adds the server-sent events whose data is a JSON string or plain text.
func (j *frameJoiner) addTextEvents(stream string) {
	if jsonview.StartsWithContainer(stream) {
		return
	}
	stream = bodyparse.UnfoldEvents(stream)
	for line := range bodyparse.EventLines(stream) {
		switch trimmed := strings.TrimSpace(line.Data.In(stream)); {
		case !line.IsData, trimmed == "[DONE]", strings.HasPrefix(trimmed, "{"):
		case strings.IndexAny(trimmed, `"[`) == 0 && jsonview.IsValid(trimmed):
			j.add(0, gjson.Parse(trimmed), jsonview.MaxDepth)
		default:
			j.addString(0, line.Data.In(stream))
		}
	}
}

func (j *frameJoiner) addString(pathHash int, text string) {
	if text == "" {
		return
	}
	j.Join(payload.Fragment{Position: payload.Position{Item: pathHash}}, payload.MaxFragments).AppendPiece(text)
}
