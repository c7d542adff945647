/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// groupsHeader lists the user's groups, separated by commas, as OAuth2 Proxy sets it.
const groupsHeader = "X-Forwarded-Groups"

// TeamOptions configures the UI for teams.
type TeamOptions struct {
	// TeamBy is the metadata attribute whose values are teams. If it is empty, each namespace is a team.
	TeamBy string
	// Proxy contains the addresses of the authenticating proxy. Requests from all other addresses are rejected.
	Proxy netip.Prefix
	// Now defaults to time.Now, and Logger to no logging.
	Now    func() time.Time
	Logger *zap.Logger
}

// NewForTeams returns a read-only UI that shows each user the exchanges of their own teams. A proxy in front of it must
// authenticate the user, and pass their teams in the header X-Forwarded-Groups.
func NewForTeams(querier table.Querier, options TeamOptions) *Server {
	s := newServer(options.Now, options.Logger)
	s.authorize = func(r *http.Request) (table.Querier, error) {
		teams, err := userTeams(r, options.Proxy)
		if err != nil {
			return nil, err
		}
		return table.Scoped(querier, table.Scope{TeamBy: options.TeamBy, Teams: teams}), nil
	}
	return s
}

// userTeams returns at least one team, or an error that matches [table.ErrForbidden].
func userTeams(r *http.Request, proxy netip.Prefix) ([]string, error) {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil || !proxy.Contains(peer.Addr().Unmap()) {
		return nil, fmt.Errorf("%w: open this UI through its authenticating proxy", table.ErrForbidden)
	}

	var teams []string
	for _, header := range r.Header.Values(groupsHeader) {
		for group := range strings.SplitSeq(header, ",") {
			if team := strings.TrimSpace(group); team != "" {
				teams = append(teams, team)
			}
		}
	}
	if len(teams) == 0 {
		return nil, fmt.Errorf("%w: you are not in any group, ask the operator of the proxy", table.ErrForbidden)
	}
	return teams, nil
}
