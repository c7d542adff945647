/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/zstd"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// legacyRow is the schema of the files of commit c34bac59.
type legacyRow struct {
	Time              int64             `parquet:"time,timestamp(microsecond),delta"`
	DurationMS        *int64            `parquet:"duration_ms,optional"`
	FirstChunkMS      *int64            `parquet:"first_chunk_ms,optional"`
	Status            int64             `parquet:"status,optional,dict"`
	GRPCStatus        *int64            `parquet:"grpc_status,optional,dict"`
	Failed            *bool             `parquet:"failed,optional"`
	Method            string            `parquet:"method,optional,dict"`
	Path              string            `parquet:"path,optional,dict"`
	Query             string            `parquet:"query,optional,dict"`
	Namespace         string            `parquet:"namespace,optional,dict"`
	Service           string            `parquet:"service,optional,dict"`
	Source            string            `parquet:"source,optional,dict"`
	Component         string            `parquet:"component,optional,dict"`
	Revision          string            `parquet:"revision,optional,dict"`
	User              string            `parquet:"user_id,optional,dict"`
	Session           string            `parquet:"session_id,optional,dict"`
	Model             string            `parquet:"model,optional,dict"`
	RequestModel      string            `parquet:"request_model,optional,dict"`
	InputTokens       *int64            `parquet:"input_tokens,optional"`
	CachedTokens      *int64            `parquet:"cached_tokens,optional"`
	OutputTokens      *int64            `parquet:"output_tokens,optional"`
	ReasoningTokens   *int64            `parquet:"reasoning_tokens,optional"`
	FinishReason      string            `parquet:"finish_reason,optional,dict"`
	ErrorType         string            `parquet:"error_type,optional,dict"`
	Question          string            `parquet:"question,optional"`
	Answer            string            `parquet:"answer,optional"`
	Context           string            `parquet:"context,optional"`
	Reasoning         string            `parquet:"reasoning,optional"`
	Request           string            `parquet:"request,optional"`
	RequestBinary     []byte            `parquet:"request_binary,optional"`
	RequestType       string            `parquet:"request_type,optional,dict"`
	RequestBytes      *int64            `parquet:"request_bytes,optional"`
	RequestOmitted    string            `parquet:"request_omitted,optional,dict"`
	RequestJSONBytes  *int64            `parquet:"request_json_bytes,optional"`
	Response          string            `parquet:"response,optional"`
	ResponseBinary    []byte            `parquet:"response_binary,optional"`
	ResponseType      string            `parquet:"response_type,optional,dict"`
	ResponseBytes     *int64            `parquet:"response_bytes,optional"`
	ResponseOmitted   string            `parquet:"response_omitted,optional,dict"`
	ResponseJSONBytes *int64            `parquet:"response_json_bytes,optional"`
	RequestID         string            `parquet:"request_id,optional"`
	CorrelationID     string            `parquet:"correlation_id,optional"`
	ResponseID        string            `parquet:"response_id,optional"`
	TraceID           string            `parquet:"trace_id,optional"`
	SpanID            string            `parquet:"span_id,optional"`
	SampledRate       *int64            `parquet:"sampled_rate,optional,dict"`
	Agent             string            `parquet:"agent,optional,dict"`
	RequestSequence   int64             `parquet:"request_sequence,optional,delta"`
	ResponseSequence  int64             `parquet:"response_sequence,optional,delta"`
	Outcome           string            `parquet:"outcome,optional,dict"`
	Metadata          map[string]string `parquet:"metadata" parquet-key:",dict" parquet-value:",dict"`
}

// legacyHistory turns the earlier messages of a chat into the column context.
var legacyHistory = strings.NewReplacer(`{"role":"`, "", `","content":"`, ": ", `"},`, "\n\n")

func newLegacyRow(x *table.Exchange) legacyRow {
	_, messages, _ := strings.Cut(x.Request, "[")
	earlier := messages[:strings.LastIndex(messages, "{")]
	return legacyRow{
		Time: int64(x.Time), DurationMS: x.DurationMS, Status: x.Status, Failed: x.Failed,
		Method: x.Method, Path: x.Path,
		Namespace: x.Namespace, Service: x.Service, Source: x.Source, Metadata: x.Metadata,
		Model: x.Model, RequestModel: x.RequestModel, FinishReason: x.FinishReason,
		InputTokens: x.InputTokens, OutputTokens: x.OutputTokens,
		Question: x.Input, Answer: x.Output, Context: strings.TrimSpace(legacyHistory.Replace(earlier)),
		Request: x.Request, RequestType: x.RequestType, RequestBytes: x.RequestBytes,
		Response: x.Response, ResponseType: x.ResponseType, ResponseBytes: x.ResponseBytes,
		CorrelationID: x.CorrelationID, ResponseID: x.ResponseID,
		Agent: x.Agent, RequestSequence: x.RequestSequence, ResponseSequence: x.ResponseSequence,
	}
}

// writeLegacyFiles writes what commit c34bac59 would have: one file for each day and service, or more if it is full.
func writeLegacyFiles(ctx context.Context, h history, dir string) error {
	for service := range serviceCount {
		var rows []legacyRow
		var fileBytes int64
		for i := service; i < h.count && ctx.Err() == nil; i += serviceCount {
			x := h.exchange(i)
			row := newLegacyRow(x)
			rows = append(rows, row)
			fileBytes += x.SizeBytes() + int64(len(row.Context))

			date := x.Time.Time().Format(time.DateOnly)
			endsDay := x.Time.Time().Add(serviceCount*h.interval()).Format(time.DateOnly) != date
			if endsDay || fileBytes >= maxFileBytes || i+serviceCount >= h.count {
				name := fmt.Sprintf("day=%s/%s.%s.%s.parquet", date, x.Namespace, x.Service, uuid.Must(uuid.NewV7()))
				if err := writeLegacyFile(filepath.Join(dir, name), rows); err != nil {
					return err
				}
				rows, fileBytes = rows[:0], 0
			}
		}
	}
	return ctx.Err()
}

func writeLegacyFile(path string, rows []legacyRow) error {
	options := []parquet.WriterOption{parquet.Compression(&zstd.Codec{}), parquet.DataPageStatistics(false)}
	for _, column := range strings.Fields("question answer context request response correlation_id response_id") {
		options = append(options, parquet.SkipPageBounds(column))
	}
	return writeFile(path, func(output io.Writer) error { return parquet.Write(output, rows, options...) })
}
