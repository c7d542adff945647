/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package freeport_test

import (
	"net"
	"testing"

	"github.com/sidenote-dev/sidenote/test/freeport"
)

// Linux picks from about 7000 ports, so 400 ports that were only closed would include about ten duplicates.
func TestReservedPortIsNotAssignedAgain(t *testing.T) {
	isReserved := make(map[string]bool)
	for range 400 {
		address, err := freeport.Reserve()
		if err != nil {
			t.Fatal(err)
		}
		if isReserved[address] {
			t.Fatalf("got %s twice, want distinct addresses", address)
		}
		isReserved[address] = true

		listener, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal("failed to listen on the reserved address:", err)
		}
		listener.Close()
	}
}
