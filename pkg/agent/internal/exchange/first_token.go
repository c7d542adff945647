/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

// tokenWatcher detects the first token of a streamed LLM response, to measure the time to first token. It must
// therefore read each chunk on arrival, not in batches. The zero value watches nothing.
type tokenWatcher struct {
	detector *payload.TokenDetector
	// decompressor is nil unless the response is compressed.
	decompressor *event.Decompressor
	// reservation accounts for detector and decompressor.
	reservation *memory.Reservation
}

// startTokenWatcherLocked starts to watch a response that begins with head, if it may be a stream of tokens.
func (x *exchange) startTokenWatcherLocked(head []byte) {
	body, decoder := &x.responseBody, x.info.Decoder()
	// A JSON content type does not rule out a stream, because some servers use it for server-sent events or JSON lines.
	isSizedObject := body.contentLength >= 0 && head[0] == '{'
	isDocument := body.Declares(bodyparse.JSON) && (isSizedObject || body.IsCompressed())
	mayBeStream := body.Declares(bodyparse.Events) || (!isDocument && decoder.MayDecode(head))
	if !mayBeStream || !x.config.readsResponse() {
		return
	}
	detector := decoder.NewTokenDetector()
	if detector == nil {
		return
	}
	x.tokenWatcher = tokenWatcher{detector: detector, reservation: x.recorder.limiter.Reserve(0)}
	if body.IsCompressed() {
		x.tokenWatcher.decompressor = event.NewDecompressor(body.ContentEncoding)
	}
	x.tokenWatcher.continueOrStop()
}

// observe reports whether chunk completes the first token. It is true at most once.
func (w *tokenWatcher) observe(chunk []byte) bool {
	detector := w.detector
	if detector == nil {
		return false
	}
	if w.decompressor == nil {
		detector.Write(chunk)
	} else {
		for decompressed := range w.decompressor.Decompress(chunk, false) {
			detector.Write(decompressed)
			if detector.IsDone() {
				break
			}
		}
	}
	w.continueOrStop()
	return detector.HasToken()
}

// continueOrStop stops the watcher if it is done, or if there is no memory for it.
func (w *tokenWatcher) continueOrStop() {
	memoryBytes := w.detector.MemoryBytes() + w.decompressor.MemoryBytes()
	if w.detector.IsDone() || !w.reservation.ResizeWithHeadroom(memoryBytes) {
		w.stop()
	}
}

func (w *tokenWatcher) stop() {
	w.decompressor.Close()
	w.reservation.Release()
	*w = tokenWatcher{}
}
