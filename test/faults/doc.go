/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package faults contains the fault-injection tests. They run the agent, or Sidenote's queue-proxy, as a process,
// inject faults around it, and cross-check what the clients, the model and the sink observed.
//
//	clients -> agent -> model
//	             ├─> faulty network -> sink
//	             └─> faulty disk (spool)
//
// All traffic stays on loopback. Request and response bodies are derived from the exchange ID, so each party can verify
// a body on its own. The invariants are pure functions of the observations, and TestInvariantsDetectViolations checks
// that they can fail.
//
// The tests named TestTable* do the same for the table server. They send it valid and malicious events, corrupt its
// blocks and its head, skew its clock, and kill it: at random, and at each fsync of a flush, a merge or an erasure.
// Afterwards every valid exchange must be present once, and no erased data may remain.
// TestTableMemoryLimit floods it with readers and senders.
//
// To run each scenario once, or 50 times with different random choices:
//
//	make faults
//	go test -tags=faults ./test/faults -faults.rounds=50 -timeout=60m
//
// Every run prints its seed, and -faults.seed=N repeats the same random choices. Process scheduling and network timing
// are not reproducible, so no invariant depends on timing. The tests read /proc and run only on Linux.
package faults
