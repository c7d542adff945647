/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kube

import (
	"errors"
	"io"

	"github.com/gorilla/websocket"
)

// messageStream joins the binary messages of a WebSocket into a stream of bytes. It allows one Read and one Write at a
// time.
type messageStream struct {
	conn *websocket.Conn
	// message is the rest of the current message, or nil.
	message io.Reader
}

func (s *messageStream) Read(p []byte) (int, error) {
	for {
		if s.message == nil {
			_, message, err := s.conn.NextReader()
			if err != nil {
				return 0, err
			}
			s.message = message
		}

		n, err := s.message.Read(p)
		if !errors.Is(err, io.EOF) {
			return n, err
		}
		s.message = nil
		if n > 0 {
			return n, nil
		}
	}
}

func (s *messageStream) Write(p []byte) (int, error) {
	if err := s.conn.WriteMessage(websocket.BinaryMessage, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (s *messageStream) Close() error {
	return s.conn.Close()
}
