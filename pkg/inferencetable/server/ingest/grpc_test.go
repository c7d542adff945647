/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const (
	streamInferPath = "/inference.GRPCInferenceService/ModelStreamInfer"

	protobufType, grpcType, grpcWebType = "application/protobuf", "application/grpc", "application/grpc-web"
)

func protoField(number protowire.Number, parts ...string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), strings.Join(parts, "")))
}

func grpcFrames(messages ...string) string {
	var body []byte
	for _, message := range messages {
		body = append(binary.BigEndian.AppendUint32(append(body, 0), uint32(len(message))), message...)
	}
	return string(body)
}

// inferResponse returns a ModelInferResponse with one output of the shape [count].
func inferResponse(id, datatype string, count int, raw string) string {
	output := protoField(5, protoField(1, "y"), protoField(2, datatype), protoField(3, string(rune(count))))
	return protoField(1, "m") + protoField(3, id) + output + protoField(6, raw)
}

func textResponse(id string, elements ...string) string {
	var raw []byte
	for _, element := range elements {
		raw = append(binary.LittleEndian.AppendUint32(raw, uint32(len(element))), element...)
	}
	return inferResponse(id, "BYTES", len(elements), string(raw))
}

// textPiece returns a ModelStreamInferResponse.
func textPiece(elements ...string) string {
	return protoField(2, textResponse("q", elements...))
}

// newGRPCRow returns the row of a request to the model m whose input x is one row with the number 7.
func newGRPCRow(t *testing.T, options PipelineOptions, path, responseType, response string) *table.Exchange {
	input := protoField(5, protoField(1, "x"), protoField(2, "INT8"), protoField(3, "\x01\x01"))
	events := newExchange(1, path, protoField(1, "m")+input+protoField(7, "\x07"), response)
	events[0].SetDataContentType(protobufType)
	events[1].SetDataContentType(responseType)
	return newFixture(t, options).row(events...)
}

func TestModelStreamInfer(t *testing.T) {
	output := func(datatype, shape, data string) string {
		const format = `{"model_name":"m","id":"q","outputs":[{"name":"y","datatype":%q,"shape":%s,"data":%s}]}`
		return fmt.Sprintf(format, datatype, shape, data)
	}
	number := func(raw string) string { return protoField(2, inferResponse("q", "INT8", 1, raw)) }
	emptyFinal := protoField(2, protoField(1, "m"), protoField(3, "q"))
	failure := protoField(1, "no memory") + protoField(2, protoField(3, "q"))
	name := grpcFrames(textPiece("J\xc3"), textPiece("\xbcrgen Mus"), textPiece("termann"))
	joinedName := output("BYTES", "[1]", `["Jürgen Mustermann"]`)

	for title, test := range map[string]struct {
		contentType, response string
		// An empty wantOutput or wantCells is not checked. wantCells has the outputs of the first row, or their problem.
		wantOutput, wantFound, wantCells string
	}{
		"one response": {protobufType, number("\x02"), output("INT8", "[1]", "[2]"), "", "[2]"},
		"empty final":  {grpcType, grpcFrames(number("\x02"), emptyFinal), output("INT8", "[1]", "[2]"), "", "[2]"},
		"numbers": {
			grpcType, grpcFrames(number("\x02"), number("\x03")), output("INT8", "[1,2]", "[2,3]"), "", "[2 3]",
		},
		"text":        {grpcType, name, joinedName, "Jürgen Mustermann", "[Jürgen Mustermann]"},
		"whole words": {grpcType, grpcFrames(textPiece("Erika"), textPiece("Muster")), "", "Erika Muster", ""},
		"two choices": {
			grpcType, grpcFrames(textPiece("Eri", "Ot"), textPiece("ka", "to")),
			output("BYTES", "[2]", `["Erika","Otto"]`), "Otto", "[Erika Otto]",
		},
		"two requests": {
			grpcType, grpcFrames(textPiece("Eri"), protoField(2, textResponse("r", "Otto")), textPiece("ka")),
			"", "Erika", "",
		},
		"MLServer": {
			grpcType, grpcFrames(textResponse("q", "Eri"), textResponse("q", "ka")),
			output("BYTES", "[1]", `["Erika"]`), "Erika", "[Erika]",
		},
		"truncated":   {"application/octet-stream", name[:len(name)-4], "", "Jürgen Muster", "malformed body"},
		"error alone": {protobufType, failure, "no memory", "no memory", ""},
		"later error": {grpcType, name + grpcFrames(failure), joinedName + "\nno memory", "no memory", ""},
		"failed call": {
			grpcWebType, name + string(payload.GRPCTrailerFrame("13", "not %C3%9Clla")),
			joinedName + "\nnot Ülla", "not Ülla", "",
		},
	} {
		t.Run(title, func(t *testing.T) {
			x := newGRPCRow(t, PipelineOptions{}, streamInferPath, test.contentType, test.response)
			if x.Model != "m" || x.ResponseID != "q" || !strings.Contains(x.Input, `"data":[7]`) {
				t.Errorf("got model %q, response ID %q and input %q", x.Model, x.ResponseID, x.Input)
			}
			if test.wantOutput != "" && x.Output != test.wantOutput {
				t.Errorf("got output %s, want %s", x.Output, test.wantOutput)
			}
			outputs := x.Rows(new(rows.Reader)).Outputs
			cells := string(outputs.Problem)
			if cells == "" {
				cells = fmt.Sprint(outputs.Cells)
			}
			if test.wantCells != "" && cells != test.wantCells {
				t.Errorf("got the outputs %s, want %s", cells, test.wantCells)
			}
			x.Response, x.ResponseBinary = "", nil
			if test.wantFound != "" && !isFound(t, x, test.wantFound) {
				t.Errorf("%q is not found", test.wantFound)
			}
		})
	}
}

func TestGRPCErrorIsTheOutput(t *testing.T) {
	const message = "\nErika is 100% unknown"
	afterMessage := grpcFrames(protoField(2)) + string(payload.GRPCTrailerFrame("5", "Erika is 100% unknown"))
	for _, path := range []string{"/inference.GRPCInferenceService/ModelInfer", streamInferPath, "/shop.Shop/Ask"} {
		// As protobuf, this text would be the name of a model.
		x := newGRPCRow(t, PipelineOptions{}, path, "text/plain; charset=utf-8", message)
		if x.Output != message || strings.Contains(x.Model, "rika") {
			t.Errorf("%s: got output %q and model %q", path, x.Output, x.Model)
		}
		if x := newGRPCRow(t, PipelineOptions{}, path, grpcWebType, afterMessage); x.Output != message[1:] {
			t.Errorf("%s: after a message, got output %q", path, x.Output)
		}
	}
}

func TestGRPCResponsesAreRedacted(t *testing.T) {
	trailer := string(payload.GRPCTrailerFrame("3", "%70in: 4711"))
	for title, test := range map[string]struct{ contentType, response, want string }{
		"pieces": {
			grpcType, grpcFrames(textPiece("p"), textPiece("in: 47"), textPiece("11, thanks")), "pin: ***, thanks",
		},
		"grpc-message":  {"text/plain; charset=utf-8", "wrong pin=4711", "wrong pin=***"},
		"trailer":       {grpcWebType, grpcFrames(textPiece("a")) + trailer, "pin: ***"},
		"error_message": {protobufType, protoField(1, "pin: 4711, again"), "pin: ***, again"},
	} {
		x := newGRPCRow(t, redacting("pin"), streamInferPath, test.contentType, test.response)
		if !strings.Contains(x.Output, test.want) || isFound(t, x, "4711") {
			t.Errorf("%s: got response_omitted %q and output %q", title, x.ResponseOmitted, x.Output)
		}
	}
}
