/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package faults is the battery: it runs the agent as a process between clients, a model and a sink that
// break in every way, and compares what each of those three saw.
//
//	clients -> agent -> model
//	             ├─> faulty network -> sink
//	             └─> failing disk
//
// Everything is on the loopback. The body of every request and response follows from the exchange's id, so
// whoever has a body can say whether it is whole. The properties are pure functions over what was seen,
// and TestPropertiesDetectFalseEvidence sees each of them fail.
//
// Tests whose names begin with TestTable do the same to the inference table: they send it ordinary and
// hostile events, break its files and its clock, and kill it. Then each ordinary exchange has to be found,
// and nothing of what was erased.
//
//	make faults                                             each scenario once
//	go test -tags=faults ./test/faults -faults.rounds=50 -timeout 60m    fifty times, with other random choices
//
// Every run prints its seed, and -faults.seed=N makes the same choices again. The timing of processes and
// networks stays their own, so no property is a time. It reads /proc, so it runs on Linux only.
package faults
