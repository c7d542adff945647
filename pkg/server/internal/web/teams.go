/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/server/access"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/membudget"
)

// groupsHeader lists the user's groups, separated by commas. Each group must be encoded, or the group "a,b" would look
// like "a" and "b". The only encoding that OAuth2 Proxy offers is basic authentication, so the group team-a arrives as
// "Basic " + base64("team-a:x").
const groupsHeader = "X-Forwarded-Groups"

// TeamOptions configures the UI for teams.
type TeamOptions struct {
	// TeamBy is the metadata attribute whose values are teams. If it is empty, each namespace is a team.
	TeamBy string
	// Prices is the optional price list. If it is nil, no page shows a cost.
	Prices *usage.Prices
	// Drift optionally returns the latest drift check of each model, for all teams.
	Drift func() []monitor.Check
	// Proxy contains the addresses of the authenticating proxy. Requests from all other addresses are rejected.
	Proxy netip.Prefix
	// Hosts lists the host names that are allowed in addition to localhost and loopback addresses.
	Hosts []string
	// PlainGroups means that the proxy does not encode the groups. That is safe only if no group's name can contain a
	// comma, or begin or end with white space.
	PlainGroups bool
	// Budget limits the memory of pages. Users with the same teams share one account. Nil means no limit.
	Budget *membudget.Budget
	// Now defaults to time.Now, and Logger to no logging.
	Now    func() time.Time
	Logger *zap.Logger
}

// NewForTeams returns a read-only UI that shows each user the exchanges of their own teams. A proxy in front of it must
// authenticate the user, and pass their teams in the header X-Forwarded-Groups, each as "Basic BASE64(TEAM:PASSWORD)".
// The password is ignored.
func NewForTeams(querier table.Querier, options TeamOptions) http.Handler {
	s := newServer(Options{
		TeamBy: options.TeamBy, Prices: options.Prices, Drift: options.Drift,
		Budget: options.Budget, Now: options.Now, Logger: options.Logger,
	})
	s.addLosses = func(view *listView, r *request) { view.LostBodies = s.lostBodies(r) }
	s.authorize = func(r *http.Request) (table.Querier, string, error) {
		teams, err := userTeams(r, options)
		if err != nil {
			return nil, "", err
		}
		slices.Sort(teams)
		return table.Scoped(querier, table.Scope{TeamBy: options.TeamBy, Teams: teams}), strings.Join(teams, ","), nil
	}
	return access.Guard{Hosts: options.Hosts}.Wrap(s)
}

// userTeams returns the user's teams from the proxy's groupsHeader. If there are none, it returns [table.ErrForbidden].
func userTeams(r *http.Request, options TeamOptions) ([]string, error) {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil || !options.Proxy.Contains(peer.Addr().Unmap()) {
		return nil, fmt.Errorf("%w: open this UI through its authenticating proxy", table.ErrForbidden)
	}

	var teams []string
	for _, header := range r.Header.Values(groupsHeader) {
		for group := range strings.SplitSeq(header, ",") {
			team := strings.TrimSpace(group)
			if team != "" && !options.PlainGroups {
				if team, err = decodeGroup(team); err != nil {
					return nil, err
				}
			}
			if team != "" {
				teams = append(teams, team)
			}
		}
	}
	if len(teams) == 0 {
		return nil, fmt.Errorf("%w: you are not in any group, ask the operator of the proxy", table.ErrForbidden)
	}
	return teams, nil
}

// decodeGroup returns the name in "Basic BASE64(NAME:PASSWORD)". The name may contain colons, and the password may not.
func decodeGroup(value string) (string, error) {
	encoded, isBasic := strings.CutPrefix(value, "Basic ")
	decoded, err := base64.StdEncoding.DecodeString(encoded)
	end := strings.LastIndexByte(string(decoded), ':')
	if !isBasic || err != nil || end < 0 {
		return "", fmt.Errorf("%w: the groups in %s are not encoded, ask the operator to set basicAuthPassword "+
			"for this header in the proxy", table.ErrForbidden, groupsHeader)
	}
	return string(decoded[:end]), nil
}
