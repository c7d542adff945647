/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/grpcframe"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/tensor"
	"github.com/sidenote-dev/sidenote/pkg/payload/tokens"
)

// splitTensors returns the JSON and the binary data of a body that uses Triton's extension for binary tensors.
func splitTensors(body payload.Body) (header, data []byte, hasTensors bool) {
	const sizeField = `"binary_data_size"`
	if !bytes.Contains(body.Data, []byte(sizeField)) {
		return nil, nil, false
	}
	header, data = tensor.SplitBinary(body.Data, body.JSONBytes)
	return header, data, len(data) > 0 && bytes.Contains(header, []byte(sizeField)) && bodyparse.IsJSON(jsonview.View(header))
}

// rewriteBinaryTensors rewrites the binary data, and updates its types and sizes in the header.
func (p *pass) rewriteBinaryTensors(header, data []byte) (newHeader, newData []byte) {
	field := tensor.ListField(p.source.IsRequest)
	list := gjson.Get(jsonview.View(header), field)
	e := editor{pass: p, text: jsonview.View(header)}
	named := p.findListedColumns(gjson.Get(e.text, "parameters"), p.features)
	features := p.tensorFeatures(named, tensor.FromJSON(list, data))
	for _, object := range jsonview.Elements(list) {
		t := tensor.FromJSONObject(object, data)
		sensitive := p.findListedColumns(object.Get("parameters"), features(t))
		if !t.IsBinary {
			continue
		}
		data = data[len(t.Raw):]
		rewrite := func(_ int, text string) string { return p.rewriteText(text, maxNesting) }
		contents, isChanged := p.rewriteTensor(t, sensitive, rewrite)
		if !isChanged {
			newData = append(newData, t.Raw...)
			continue
		}
		newData = append(newData, contents.Raw...)
		datatype, size := object.Get("datatype"), object.Get("parameters.binary_data_size")
		e.replace(datatype.Index, datatype.Index+len(datatype.Raw), quote(contents.Datatype))
		e.replace(size.Index, size.Index+len(size.Raw), strconv.Itoa(len(contents.Raw)))
	}
	if len(data) > 0 {
		p.fail()
	}
	return apply(header, merge(e.edits)), newData
}

// tensorFeatures maps features, which marks the request's sensitive columns, onto its tensors. Call the returned
// function once per tensor, in order, to get that tensor's sensitive columns. A tensor gets all of features if it is
// the only tensor, or has exactly that many columns. Otherwise it takes the next entries, one per column, or is wholly
// sensitive if the tensors' columns do not add up to len(features). If any tensor's own name is sensitive, features is
// ignored.
func (p *pass) tensorFeatures(features columns, tensors iter.Seq[tensor.Tensor]) func(tensor.Tensor) columns {
	count, width, hasName := 0, int64(0), false
	for t := range tensors {
		count++
		width += min(columnCount(t), int64(len(features))+1)
		if !hasName && features != nil {
			hasName = p.isSensitive("", t.Name)
		}
	}
	rest := features
	return func(t tensor.Tensor) (own columns) {
		switch {
		case features == nil, hasName:
			return nil
		case count == 1, columnCount(t) == int64(len(features)):
			return features
		case width != int64(len(features)):
			return columns{true}
		}
		own, rest = rest[:columnCount(t)], rest[columnCount(t):]
		return own
	}
}

func columnCount(t tensor.Tensor) int64 {
	if len(t.Shape) < 2 {
		return 1
	}
	return max(t.Shape[len(t.Shape)-1], 1)
}

// rewriteTensor returns the new contents of a binary tensor. rewrite is called for each element that is text.
func (p *pass) rewriteTensor(
	t tensor.Tensor, features columns, rewrite func(index int, text string) string,
) (contents tensor.Contents, isChanged bool) {
	isMasked := p.isSensitive("", t.Name) || tokens.IsField(t.Name)
	if t.IsMalformed() {
		p.fail()
	}
	if !isMasked && !slices.Contains(features, true) && t.Datatype != "BYTES" {
		return contents, false
	}
	length := 0
	for range t.Values() {
		length++
	}

	contents.Datatype = "BYTES"
	if !isMasked && t.Datatype != "BYTES" {
		contents.Datatype = floatDatatype(t.Datatype)
	}
	index := 0
	for value := range t.Values() {
		isCovered := isMasked || features.covers(index, length)
		isChanged = isChanged || isCovered
		size := len(contents.Raw)
		switch text := jsonview.View(value.Bytes); {
		case contents.Datatype != "BYTES":
			contents.Raw = appendFloat(contents.Raw, contents.Datatype, value, isCovered)
		case isCovered:
			contents.Raw = tensor.AppendBytes(contents.Raw, payload.Mask)
		case !strings.Contains(text, "\x00"): // It need not be UTF-8: a stream can split a character.
			rewritten := rewrite(index, text)
			isChanged = isChanged || rewritten != text
			contents.Raw = tensor.AppendBytes(contents.Raw, rewritten)
		default:
			contents.Raw = tensor.AppendBytes(contents.Raw, text)
		}
		if !p.spend(len(contents.Raw) - size) {
			break
		}
		index++
	}
	return contents, isChanged
}

// floatDatatype returns the float type to which a tensor is converted, so that NaN can replace its redacted elements.
func floatDatatype(datatype string) string {
	if datatype == "FP32" || datatype == "FP16" || datatype == "BF16" {
		return "FP32"
	}
	return "FP64"
}

func appendFloat(raw []byte, datatype string, value tensor.Value, isMasked bool) []byte {
	number := value.Float
	switch {
	case isMasked:
		number = tensor.MaskedFloat()
	case value.Kind == tensor.Int:
		number = float64(int64(value.Integer))
	case value.Kind == tensor.Uint, value.Kind == tensor.Bool:
		number = float64(value.Integer)
	}
	if datatype == "FP32" {
		return binary.LittleEndian.AppendUint32(raw, math.Float32bits(float32(number)))
	}
	return binary.LittleEndian.AppendUint64(raw, math.Float64bits(number))
}

// element identifies an element of a tensor across the responses of a stream.
type element struct {
	tensor string
	index  int
}

// rewriteGRPC redacts an Open Inference body that is one bare protobuf message, or a sequence of gRPC frames.
func (p *pass) rewriteGRPC(data []byte) []byte {
	const pieceBytes, elementBytes = 16, 100

	if p.source.IsRequest || !p.source.Decoder.IsGRPCStreamInfer() {
		return p.rewriteFrames(data, func(_ element, text string) string { return p.rewriteText(text, maxNesting) })
	}

	// Redact streamed text in two passes: collect the pieces to redact them as one text, and then write them back.
	texts := map[element][]string{}
	p.rewriteFrames(data, func(at element, text string) string {
		cost := pieceBytes
		if texts[at] == nil {
			cost += elementBytes
		}
		if text != "" && p.spend(cost) {
			texts[at] = append(texts[at], text)
		}
		return text
	})
	for _, pieces := range texts {
		p.rewritePieces(pieces, maxNesting)
	}
	return p.rewriteFrames(data, func(at element, text string) string {
		if text == "" || p.err != nil {
			return text
		}
		text, texts[at] = texts[at][0], texts[at][1:]
		return text
	})
}

func (p *pass) rewriteFrames(data []byte, rewrite func(element, string) string) []byte {
	// The first byte tells a gRPC frame from a bare protobuf message, which never starts with either flag.
	const plainFlag, trailerFlag = 0, 0x80

	if len(data) > 0 && data[0] != plainFlag && data[0] != trailerFlag {
		return p.rewriteMessage(data, rewrite)
	}
	var frames []byte
	for len(data) > 0 && p.err == nil {
		message, rest := grpcframe.Cut(data)
		switch {
		case len(data) < grpcframe.PrefixBytes, grpcframe.Size(data) > int64(len(data)):
			p.fail()
		case data[0] == plainFlag:
			message = p.rewriteMessage(message, rewrite)
		case data[0] == trailerFlag:
			message = []byte(p.rewriteText(jsonview.View(message), maxNesting))
		default: // The message is compressed.
			p.fail()
		}
		frames = append(binary.BigEndian.AppendUint32(append(frames, data[0]), uint32(len(message))), message...)
		data = rest
	}
	return frames
}

func (p *pass) rewriteMessage(data []byte, rewrite func(element, string) string) []byte {
	rewriteTensors := func(message tensor.Protobuf) []byte {
		if message.IsMalformed {
			p.fail()
		}
		// Sensitive parameters are rare in gRPC, so the pass fails instead of rewriting them.
		for name, text := range message.Parameters() {
			listsColumn := name == "feature_names" && p.rules.HasName(text)
			if listsColumn || p.isSensitive("", name) || len(p.findInText(text, maxNesting)) > 0 {
				p.fail()
			}
		}
		features := p.tensorFeatures(p.features, message.Tensors())
		return message.Replace(func(t tensor.Tensor) (tensor.Contents, bool) {
			return p.rewriteTensor(t, features(t), func(index int, text string) string {
				return rewrite(element{tensor: clipName(t.Name), index: index}, text)
			})
		})
	}
	if p.source.IsRequest || !p.source.Decoder.IsGRPCStreamInfer() {
		return rewriteTensors(tensor.ParseProtobuf(data, p.source.IsRequest))
	}
	response := tensor.ParseStreamResponse(data)
	errorMessage, message := p.rewriteText(response.Error, maxNesting), rewriteTensors(response.Protobuf)
	switch {
	case !response.IsWrapped:
		return message
	case errorMessage == response.Error && slices.Equal(message, response.Message()):
		return data
	}
	return tensor.WrapStreamResponse(errorMessage, message)
}
