/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package dnstest answers name lookups without a network.
package dnstest

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// Host is the answer for one name.
type Host struct {
	// Addresses are IPv4 addresses.
	Addresses []string
	// Delay is how long a lookup takes.
	Delay time.Duration
}

// NewResolver returns a resolver that knows only hosts and the hosts file.
func NewResolver(hosts map[string]Host) *net.Resolver {
	dial := func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go answer(server, hosts)
		return patientConn{client}, nil
	}
	return &net.Resolver{PreferGo: true, Dial: dial}
}

// patientConn ignores the resolver's deadline, which depends on the machine's resolv.conf.
type patientConn struct {
	net.Conn
}

func (patientConn) SetDeadline(time.Time) error { return nil }

// answer answers one query. Each message follows its length, as over TCP.
func answer(conn net.Conn, hosts map[string]Host) {
	defer conn.Close()
	var length uint16
	if binary.Read(conn, binary.BigEndian, &length) != nil {
		return
	}
	query := make([]byte, length)
	var message dnsmessage.Message
	if _, err := io.ReadFull(conn, query); err != nil || message.Unpack(query) != nil {
		return
	}

	question := message.Questions[0]
	host, isKnown := hosts[strings.TrimSuffix(question.Name.String(), ".")]
	message.Response = true
	message.Authoritative = true
	if !isKnown {
		message.RCode = dnsmessage.RCodeNameError
	}
	if question.Type == dnsmessage.TypeA {
		time.Sleep(host.Delay)
		for _, address := range host.Addresses {
			message.Answers = append(message.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class},
				Body:   &dnsmessage.AResource{A: netip.MustParseAddr(address).As4()},
			})
		}
	}
	response, _ := message.Pack() // An empty response fails the lookup.
	_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
}
