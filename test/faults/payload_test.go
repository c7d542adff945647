//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const mebibyte = 1 << 20

// trafficPattern selects the protocol of an exchange and how both sides behave.
type trafficPattern string

const (
	// patternUnary has one request body and one response body.
	patternUnary trafficPattern = "unary"
	// patternSSE responds with server-sent events, and flushes each one.
	patternSSE trafficPattern = "sse"
	// patternIdleSSE is like patternSSE, but pauses after the first event until the test calls resumeIdleStreams.
	patternIdleSSE trafficPattern = "idle-sse"
	// patternGRPC has several gRPC messages in each direction, over HTTP/2.
	patternGRPC trafficPattern = "grpc"
	// patternEndlessGRPC is a bidirectional gRPC stream that neither side closes.
	patternEndlessGRPC trafficPattern = "endless-grpc"
	// patternWebSocket is a connection upgrade. Its traffic is not derived from the ID.
	patternWebSocket trafficPattern = "websocket"
	// patternEcho has a request body that the test chooses and the model sends back. The body is not derived from the
	// ID.
	patternEcho trafficPattern = "echo"
	// patternAbandoned is a request that the client never completes.
	patternAbandoned trafficPattern = "abandoned"
)

// direction selects the request or the response of an exchange.
type direction string

const (
	requestDirection  direction = "request"
	responseDirection direction = "response"
)

const (
	eventsPerSSEStream    = 5
	messagesPerGRPCStream = 3
	// maxEndlessMessages is the most messages that an endless stream can send before its client gives up.
	maxEndlessMessages = int(exchangeTimeout/streamInterval) + 1
)

// exchangePlan determines the request and response bodies of an exchange. It is encoded in the exchange ID, which
// travels in the X-Request-Id header, so the client, the model and the sink can each compute the expected bodies.
type exchangePlan struct {
	// prefix groups exchanges. It must not contain a dot.
	prefix  string
	number  uint64
	pattern trafficPattern
	// requestBytes and responseBytes are the amounts of pseudorandom data, before any encoding or framing.
	requestBytes  int
	responseBytes int
}

// id returns the exchange ID.
func (p exchangePlan) id() string {
	return fmt.Sprintf("%s.%d.%s.%d.%d", p.prefix, p.number, p.pattern, p.requestBytes, p.responseBytes)
}

// parseExchangeID is the inverse of exchangePlan.id. It reports whether id is well-formed.
func parseExchangeID(id string) (exchangePlan, bool) {
	parts := strings.Split(id, ".")
	if len(parts) != 5 {
		return exchangePlan{}, false
	}
	number, err := strconv.ParseUint(parts[1], 10, 64)
	if err != nil {
		return exchangePlan{}, false
	}
	requestBytes, err := strconv.Atoi(parts[3])
	if err != nil {
		return exchangePlan{}, false
	}
	responseBytes, err := strconv.Atoi(parts[4])
	if err != nil {
		return exchangePlan{}, false
	}
	return exchangePlan{
		prefix:        parts[0],
		number:        number,
		pattern:       trafficPattern(parts[2]),
		requestBytes:  requestBytes,
		responseBytes: responseBytes,
	}, true
}

func (p exchangePlan) isSSE() bool {
	return p.pattern == patternSSE || p.pattern == patternIdleSSE
}

func (p exchangePlan) isGRPC() bool {
	return p.pattern == patternGRPC || p.pattern == patternEndlessGRPC
}

// contentType returns the Content-Type of the body in one direction.
func (p exchangePlan) contentType(dir direction) string {
	switch {
	case p.isSSE() && dir == responseDirection:
		return "text/event-stream"
	case p.isGRPC():
		return "application/grpc"
	default:
		return "application/octet-stream"
	}
}

// chunks returns the body in one direction, split into server-sent events or gRPC messages if it is a stream.
func (p exchangePlan) chunks(dir direction) [][]byte {
	size := p.responseBytes
	if dir == requestDirection {
		size = p.requestBytes
	}
	nextBytes := p.byteGenerator(dir)

	var chunks [][]byte
	switch {
	case p.isSSE() && dir == responseDirection:
		for range eventsPerSSEStream {
			chunks = append(chunks, fmt.Appendf(nil, "data: %x\n\n", nextBytes(size/eventsPerSSEStream)))
		}
	case p.isGRPC():
		for range messagesPerGRPCStream {
			chunks = append(chunks, grpcFrame(nextBytes(size/messagesPerGRPCStream)))
		}
	default:
		firstLine := []byte(p.id() + " " + string(dir) + "\n")
		chunks = append(chunks, append(firstLine, nextBytes(size)...))
	}
	return chunks
}

// body returns the complete body in one direction. An endless stream repeats its first message, so whatever it has sent
// is a prefix of the result.
func (p exchangePlan) body(dir direction) []byte {
	chunks := p.chunks(dir)
	if p.pattern == patternEndlessGRPC {
		return bytes.Repeat(chunks[0], maxEndlessMessages)
	}
	if len(chunks) == 1 {
		return chunks[0] // Avoid copying large bodies.
	}
	return slices.Concat(chunks...)
}

// byteGenerator returns a function that yields the next n bytes of a pseudorandom sequence (an AES-CTR keystream).
// The sequence is unique to the exchange and the direction.
func (p exchangePlan) byteGenerator(dir direction) func(n int) []byte {
	key := sha256.Sum256([]byte(p.id() + " " + string(dir)))
	block, err := aes.NewCipher(key[:])
	if err != nil {
		panic(err)
	}
	keystream := cipher.NewCTR(block, make([]byte, aes.BlockSize))

	return func(n int) []byte {
		buf := make([]byte, n)
		keystream.XORKeyStream(buf, buf)
		return buf
	}
}

// grpcFrame encodes an uncompressed Length-Prefixed-Message, as defined by "gRPC over HTTP2".
func grpcFrame(message []byte) []byte {
	const headerBytes = 5 // One byte for the compression flag, and four for the length.
	frame := make([]byte, headerBytes, headerBytes+len(message))
	binary.BigEndian.PutUint32(frame[1:], uint32(len(message)))
	return append(frame, message...)
}

// checksum returns the SHA-256 hash of a body, so that bodies can be compared without keeping them in memory.
func checksum(body []byte) string {
	hash := sha256.Sum256(body)
	return hex.EncodeToString(hash[:])
}
