/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package freeport_test

import (
	"context"
	"net"
	"os/exec"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/freeport"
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

func TestReservedPortIsFreeWhileProcessesStart(t *testing.T) {
	startProcess := func() { _ = exec.Command("/bin/true").Run() } // Only the fork matters.
	// The first call probes the kernel with a fork that ignores syscall.ForkLock.
	startProcess()

	ctx, cancel := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer cancel()
	for range 4 {
		starting.Go(func() {
			for ctx.Err() == nil {
				startProcess()
			}
		})
	}

	for range 200 {
		address, err := freeport.Reserve()
		if err != nil {
			t.Fatal(err)
		}
		listener, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal("failed to listen on the reserved address:", err)
		}
		listener.Close()
	}
}
