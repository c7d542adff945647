/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package serve

import (
	"fmt"
	"net"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
)

// listen opens the ports. After an error, listeners holds the ports opened so far.
func (o *tableOptions) listen(listeners *server.Listeners) (err error) {
	if listeners.Events, err = listenOn("--listen", o.eventAddress); err != nil {
		return err
	}
	listeners.UIGuard.Hosts = o.uiHosts
	if listeners.UI, err = listenOn("--ui-address", o.uiAddress); err != nil {
		return err
	}
	if o.teamUIAddress == "" {
		return nil
	}
	listeners.PlainGroups, listeners.TeamUserHeader = o.plainGroups, o.userHeader
	if listeners.TeamProxy, err = parseTeamProxy(o.teamProxy); err != nil {
		return err
	}
	if listeners.TeamURL, err = parseTeamURL(o.teamUIURL); err != nil {
		return err
	}
	if listeners.TeamsByGroup, err = parseTeamGroups(o.teamGroups); err != nil {
		return err
	}
	listeners.TeamUI, err = listenOn("--team-ui-address", o.teamUIAddress)
	return err
}

func listenOn(flag, address string) (net.Listener, error) {
	// Validate first, because net.Listen treats an empty address as a random port on all interfaces.
	if _, _, err := net.SplitHostPort(address); err != nil {
		return nil, fmt.Errorf("invalid %s %q: must be HOST:PORT or :PORT", flag, address)
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("cannot use %s %s: %w", flag, address, err)
	}
	return listener, nil
}

func closeListeners(listeners *server.Listeners) {
	for _, listener := range []net.Listener{listeners.Events, listeners.UI, listeners.TeamUI} {
		if listener != nil {
			listener.Close()
		}
	}
}
