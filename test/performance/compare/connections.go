/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"log"
	"time"
)

// Each connection carries connectionRounds * exchangesPerRound exchanges. The connections take turns, for the reason
// given at loadSamples.
const (
	connectionRounds  = 10
	exchangesPerRound = 1000
	// earlyRounds is when memory is measured first. By then the heap has reached its usual size.
	earlyRounds = 2
	// exchangeInterval gives the rate of the workload with small bodies. A client that falls behind does not wait.
	exchangeInterval = time.Millisecond
)

// connection is a client's only connection to an agent of its own, with its measurements.
type connection struct {
	agent    *process
	exchange exchangeFunc
	// sink is nil if the agent only proxies.
	sink *process

	// cpuBefore is the CPU time that the agent had used before the first exchange.
	cpuBefore   time.Duration
	events      int
	earlyMemory string
}

// measureConnections prints a Markdown table of what logging adds to an exchange on each transport, and of the memory
// that a long connection takes.
func measureConnections(ctx context.Context, agentBuild build) error {
	model, err := startServer(anyLoopbackPort, newStreamingModel())
	if err != nil {
		return fmt.Errorf("start model: %w", err)
	}
	defer model.Close()

	sink, err := startSinkProcess(ctx)
	if err != nil {
		return fmt.Errorf("start sink: %w", err)
	}
	defer sink.kill()

	// Each transport has a connection that is only proxied, followed by one that is logged.
	var connections []*connection
	for _, t := range transports {
		for _, c := range []*connection{{}, {sink: sink}} {
			var sinkAddress string
			if c.sink != nil {
				sinkAddress = c.sink.address
			}
			if c.agent, err = sidenoteStarter(agentBuild)(parsePort(model.address), sinkAddress); err != nil {
				return err
			}
			defer c.agent.kill()
			if err := c.open(ctx, t); err != nil {
				return fmt.Errorf("connect with %s: %w", t.name, err)
			}
			connections = append(connections, c)
		}
	}

	log.Print("measuring many exchanges on one connection; this takes about two minutes")
	for round := range connectionRounds {
		for i, c := range connections {
			if err := c.runRound(ctx, round); err != nil {
				return fmt.Errorf("measure %s: %w", transports[i/2].name, err)
			}
		}
	}
	return printConnections(connections)
}

func (c *connection) open(ctx context.Context, t transport) (err error) {
	if err := c.agent.waitUntilServing(ctx, "/healthz"); err != nil {
		return err
	}
	c.exchange, err = t.connect(ctx, c.agent, c.sink != nil)
	c.cpuBefore = c.agent.cpuTime()
	return err
}

// runRound sends one exchange after the other, and waits for their events.
func (c *connection) runRound(ctx context.Context, round int) error {
	var eventsBefore int
	if c.sink != nil {
		eventsBefore = sinkEventCount(c.sink)
	}
	start := time.Now()
	for i := range exchangesPerRound {
		if err := sleep(ctx, time.Until(start.Add(time.Duration(i)*exchangeInterval))); err != nil {
			return err
		}
		if err := c.exchange(round*exchangesPerRound + i); err != nil {
			return err
		}
	}

	if c.sink != nil {
		c.events += waitForEvents(ctx, c.sink, eventsBefore+2*exchangesPerRound) - eventsBefore
	}
	if round+1 == earlyRounds {
		c.earlyMemory = formatPeakMemory(c.agent)
	}
	return nil
}

func (c *connection) cpuMicrosPerExchange() int64 {
	return (c.agent.cpuTime() - c.cpuBefore).Microseconds() / (connectionRounds * exchangesPerRound)
}

func printConnections(connections []*connection) error {
	const exchanges = connectionRounds * exchangesPerRound

	columns := []string{
		"Transport", "CPU without logging", "CPU that logging adds", "Events",
		fmt.Sprint("Memory after ", earlyRounds*exchangesPerRound), fmt.Sprint("Memory after ", exchanges),
	}
	table := newMarkdownTable(columns...)
	for i, t := range transports {
		proxied, logged := connections[2*i], connections[2*i+1]
		printMarkdownRow(table,
			t.name,
			fmt.Sprintf("%d µs", proxied.cpuMicrosPerExchange()),
			fmt.Sprintf("%d µs", logged.cpuMicrosPerExchange()-proxied.cpuMicrosPerExchange()),
			fmt.Sprintf("%d of %d", logged.events, 2*exchanges),
			logged.earlyMemory,
			formatPeakMemory(logged.agent),
		)
	}
	return table.Flush()
}
