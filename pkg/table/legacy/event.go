/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/cloudevents/sdk-go/v2/types"

	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// arrival is an event as the table needs it.
type arrival struct {
	kind kind
	// at is the time of the event, and came that of its arrival.
	at, came time.Time
	// exchange has what the event says of its exchange. It is the request's half or the response's.
	exchange Exchange
	// whole says that the exchange has everything: no attribute was too long.
	whole bool
	// key is the same for both events of an exchange, and id is the event's own.
	key, id hash
	// number is the event's place among those of its agent: 0 without one.
	number uint64
	// final says that the agent sends no more events after this report.
	final bool
}

type kind string

const (
	request  kind = "request"
	response kind = "response"
	failure  kind = "failure"
	report   kind = "report"
)

type hash [16]byte

func hashOf(parts ...string) hash {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hash(sum[:])
}

// kindOf returns the kind of an event of Sidenote's agent or of KServe's logger, and false for any
// other.
func kindOf(eventType string) (kind, bool) {
	for _, prefix := range []string{"io.kubeflow.serving.inference.", "org.kubeflow.serving.inference."} {
		if name, ours := strings.CutPrefix(eventType, prefix); ours {
			switch k := kind(name); k {
			case request, response, failure, report:
				return k, true
			}
		}
	}
	return "", false
}

const (
	// maxNameBytes bounds a name that becomes a part of a key. Kubernetes' names are shorter.
	maxNameBytes = 253
	// maxDuration bounds the duration of a response. The table ignores a longer one.
	maxDuration = 365 * 24 * time.Hour
	// maxAhead is how much the clock of a sender may be ahead.
	maxAhead = 5 * time.Minute
)

// firstEvents is the date of CloudEvents 1.0. A clock with an earlier time is wrong.
var firstEvents = time.Date(2019, 10, 24, 0, 0, 0, 0, time.UTC)

// timeOf returns the time of an event, or that of its arrival if the event's own time can't be right.
func timeOf(said, came, latest time.Time) time.Time {
	if said.Before(firstEvents) || said.After(latest.Add(maxAhead)) {
		return came
	}
	return said
}

// read reads an event that arrives now. The event's own time counts if it isn't after latest. Everything that read returns can
// be stored and read again.
func read(e *cloudevents.Event, now, latest time.Time) (*arrival, bool) {
	k, ours := kindOf(e.Type())
	if !ours {
		return nil, false
	}
	extensions := e.Extensions() // Each call copies them.
	encoded, _ := extensions[metadata.EncodedAttributes].(string)
	decoded := metadata.DecodeAttributes(encoded)
	attribute := func(name string) string {
		value, isPresent := extensions[name]
		if decodedValue, isEncoded := decoded[name]; isEncoded && isPresent {
			return decodedValue
		}
		text, is := value.(string)
		if !is && value != nil { // Most attributes are missing, and each error costs.
			text, _ = types.Format(value)
		}
		return text
	}
	number := func(name string) *int64 {
		if n, err := strconv.ParseInt(attribute(name), 10, 64); err == nil && n >= 0 {
			return &n
		}
		return nil
	}
	name := func(text string) string {
		if len(text) > maxNameBytes || strings.Contains(text, "\x00") {
			return ""
		}
		return text
	}

	if now.Before(firstEvents) {
		// This machine's clock is wrong, and the sender's may be right.
		now, latest = e.Time(), e.Time()
	}
	a := &arrival{kind: k, at: timeOf(e.Time(), now, latest), came: now}
	x := &a.exchange
	x.Namespace, x.Component, x.Revision = name(attribute("namespace")), attribute("component"), attribute("revision")
	x.Source = e.Source()
	x.Service = cmp.Or(name(attribute("inferenceservicename")), name(x.Source))
	x.Path = cmp.Or(decoded["subject"], e.Subject())
	x.Metadata = metadataOf(extensions, attribute)
	x.User, x.Session = x.Metadata["userid"], x.Metadata["sessionid"]
	x.RequestID, x.CorrelationID = attribute("clientrequestid"), attribute("correlationid")
	if x.CorrelationID == "" {
		x.CorrelationID = e.ID() // KServe's logger gives both events one id.
	}
	if trace := strings.Split(attribute("traceparent"), "-"); len(trace) == 4 {
		x.TraceID = trace[1]
		if flags, err := strconv.ParseUint(trace[3], 16, 8); err == nil && flags&1 != 0 {
			x.SpanID = trace[2]
		}
	}
	x.SampledRate = number("sampledrate")
	sequence := number("agentsequence")
	if agent := attribute("agentinstance"); name(agent) != "" && sequence != nil {
		x.Agent, a.number = agent, uint64(*sequence)
		a.id = hashOf(e.Source(), e.ID(), e.Type())
	} else {
		// A client of KServe's logger may give many exchanges one id.
		a.id = hashOf(e.Source(), e.ID(), e.Type(), e.Time().String())
	}

	size := int64(len(e.Data()))
	switch k {
	case report:
		var counts struct{ Final bool }
		_ = json.Unmarshal(e.Data(), &counts)
		a.final = counts.Final
	case request:
		x.Time = MicrosOf(a.at)
		x.Method, x.Query, x.RequestJSONBytes = attribute("httpmethod"), attribute("urlquery"), number("inferenceheaderlen")
		x.QueryPartial = attribute("urlquerypartial") == "true"
		x.RequestModel = attribute("genairequestmodel")
		x.Model = x.RequestModel
		x.setRequestBody(e.Data())
		x.RequestType, x.RequestOmitted = e.DataContentType(), attribute("omitted")
		if x.RequestOmitted == "" {
			x.RequestBytes = &size
		}
		x.RequestSequence = int64(a.number)
	case response, failure:
		failed := k == failure
		x.Failed = &failed
		x.ResponseJSONBytes = number("inferenceheaderlen")
		x.DurationMS, x.FirstChunkMS, x.GRPCStatus = number("durationms"), number("genaifirstchunkms"), number("grpcstatus")
		x.Time = MicrosOf(a.at)
		if x.DurationMS != nil && *x.DurationMS > maxDuration.Milliseconds() {
			x.DurationMS = nil
		}
		if x.DurationMS != nil {
			x.Time -= Micros(*x.DurationMS * 1000)
		}
		if status := number("statuscode"); status != nil {
			x.Status = *status
		}
		x.Model, x.FinishReason, x.ErrorType = attribute("genairesponsemodel"), attribute("genaifinishreasons"), attribute("genaierrortype")
		x.InputTokens, x.CachedTokens = number("genaiinputtokens"), number("genaicachedtokens")
		x.CacheWriteTokens = number("genaicachewritetokens")
		x.OutputTokens, x.ReasoningTokens = number("genaioutputtokens"), number("genaireasoningtokens")
		x.SetResponseBody(e.Data())
		x.ResponseType, x.ResponseOmitted = e.DataContentType(), attribute("omitted")
		if x.ResponseOmitted == "" {
			x.ResponseBytes = &size
		}
		x.ResponseSequence = int64(a.number)
	}
	a.whole = x.clean()
	a.key = x.key()
	return a, true
}

// metadataOf returns the attributes that the model's owner chose, those of a tool call, and the list of omitted
// attributes. KServe's logger has the owner's attributes as JSON in one attribute.
func metadataOf(extensions map[string]any, attribute func(string) string) map[string]string {
	pairs := make(map[string]string)
	if annotations := attribute("annotations"); annotations != "" {
		_ = json.Unmarshal([]byte(annotations), &pairs)
	}
	for name := range extensions {
		describesToolCall := name == "mcpmethod" || name == "genaitool"
		if !metadata.IsReserved(name) || describesToolCall || name == metadata.OmittedAttributes {
			pairs[name] = attribute(name)
		}
	}
	return pairs
}
