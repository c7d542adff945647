/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"bytes"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"syscall"
)

// maxReadsWithoutWait is how many chunks a shortcut forwards without waiting. Its system calls do not wake the
// runtime's monitor thread, so nothing would preempt it while a fast model server keeps it busy.
const maxReadsWithoutWait = 4

// recordedBody is a response body whose recorder can be told of chunks that were not read through it. Any other wrapper
// of a body turns the shortcut off, because it must see each read.
type recordedBody interface {
	// Unwrap returns the body that the recorder reads.
	Unwrap() io.ReadCloser
	// BeforeForward records data like a Read. It does not retain data.
	BeforeForward(data []byte)
	// AfterForward does the work that must not delay the latest data.
	AfterForward()
}

// unwrapBody returns the body on an HTTP/1 connection, and the recorder that reads it. Either can be nil.
func unwrapBody(body io.ReadCloser) (*connBody, recordedBody) {
	recorded, isRecorded := body.(recordedBody)
	if isRecorded {
		body = recorded.Unwrap()
	}
	direct, _ := body.(*connBody)
	return direct, recorded
}

// shortcut copies the chunks of a stream from the model server's socket to the client's, past net/http. A stream's
// state has left the CPU's caches by its next token, so each layer that a chunk passes is slow.
//
// It forwards only a read that is exactly one chunk, written as net/http would write it. Everything else goes back to
// net/http: several chunks, a part of one, extensions, the end of the body, and errors. So the shortcut relies on
// net/http's client and server keeping no state between two whole chunks. Go does not promise that, and
// TestShortcutChangesNothing in package agent checks it.
type shortcut struct {
	model    *modelSocket
	client   net.Conn
	from, to syscall.RawConn
	// recorded is nil if the exchange is not logged.
	recorded recordedBody
	// unsent is the part of a chunk that the client's socket has yet to take.
	unsent []byte
	// These are the method values of forward and trySend, which would otherwise be allocated for each call.
	forwardFunc func(fd uintptr) bool
	trySendFunc func(fd uintptr)
}

// newShortcut returns nil unless both connections carry the body in chunks of HTTP/1.1, without TLS.
func (p *proxiedRequest) newShortcut(direct *connBody, recorded recordedBody) *shortcut {
	isChunked := slices.Equal(p.response.TransferEncoding, []string{"chunked"}) && p.inbound.Proto == "HTTP/1.1"
	hasTLS := p.inbound.TLS != nil || p.proxy.config.Target.Scheme != "http"
	if !hasRawSockets || !isChunked || hasTLS || direct == nil {
		return nil
	}

	s := &shortcut{model: direct.conn.socket, client: direct.conn.client.socket, recorded: recorded}
	s.from, s.to = rawConn(s.model.Conn), rawConn(s.client)
	if s.from == nil || s.to == nil {
		return nil
	}
	s.forwardFunc, s.trySendFunc = s.forward, s.trySend
	return s
}

// rawConn returns nil if conn is no socket.
func rawConn(conn net.Conn) syscall.RawConn {
	if socket, isSocket := conn.(syscall.Conn); isSocket {
		if raw, err := socket.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// mayFollow reports whether s may run after part has been read through net/http, and flushed. That is so if the latest
// read of the socket was the chunk of part, because net/http then has nothing buffered. s may be nil.
func (s *shortcut) mayFollow(part []byte) bool {
	return s != nil && len(part) > 0 && len(s.model.unread) == 0 && bytes.Equal(chunkData(s.model.lastRead), part)
}

// run forwards chunks until net/http must take over. It returns only errors of the client's socket.
func (s *shortcut) run() error {
	s.afterForward()
	_ = s.from.Read(s.forwardFunc) // The socket is closed or past its deadline, so net/http's next read fails too.
	if len(s.unsent) == 0 {
		return nil
	}
	_, err := s.client.Write(s.unsent)
	s.unsent = nil
	return err
}

// forward returns false to wait for the model server. It must read until EAGAIN, because a FIN or a reset that has
// arrived together with a chunk causes no further wakeup.
func (s *shortcut) forward(fd uintptr) (isDone bool) {
	// No stream keeps the buffer while it waits, so all use the same one, which stays in the CPU's cache.
	buffer := smallBuffers.get()
	defer smallBuffers.put(buffer)

	for range maxReadsWithoutWait {
		n, errno := rawReceive(fd, *buffer)
		switch errno {
		case 0:
		case syscall.EAGAIN:
			return false
		case syscall.EINTR:
			continue
		default: // The kernel reports an error only once.
			s.model.unreadErr = &net.OpError{Op: "read", Net: "tcp", Err: os.NewSyscallError("read", errno)}
			return true
		}
		chunk := (*buffer)[:n]
		data := chunkData(chunk)
		if data == nil {
			s.model.unread = bytes.Clone(chunk)
			return true
		}

		if s.recorded != nil {
			s.recorded.BeforeForward(data)
		}
		s.unsent = chunk
		_ = s.to.Control(s.trySendFunc) // The Write in run waits for the client, or reports the error.
		if len(s.unsent) > 0 {
			s.unsent = bytes.Clone(s.unsent)
			return true
		}
		s.afterForward()
	}
	return true
}

func (s *shortcut) trySend(fd uintptr) {
	if n, errno := rawSend(fd, s.unsent); errno == 0 {
		s.unsent = s.unsent[n:]
	}
}

func (s *shortcut) afterForward() {
	if s.recorded != nil {
		s.recorded.AfterForward()
	}
}

// chunkData returns "hello" for "5\r\nhello\r\n". It returns nil for all but one such chunk, and for the last chunk.
func chunkData(chunk []byte) []byte {
	var sizeLine [len("ffff\r\n")]byte
	start := bytes.IndexByte(chunk[:min(len(chunk), len(sizeLine))], '\n') + 1
	end := len(chunk) - len("\r\n")
	if end <= start || string(chunk[end:]) != "\r\n" {
		return nil
	}
	if !bytes.Equal(chunk[:start], append(strconv.AppendInt(sizeLine[:0], int64(end-start), 16), "\r\n"...)) {
		return nil
	}
	return chunk[start:end]
}
