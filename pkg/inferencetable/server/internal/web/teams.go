/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/replaypage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// groupsHeader lists the user's groups, separated by commas. Each group must be encoded, or the group "a,b" would look
// like "a" and "b". The only encoding that OAuth2 Proxy offers is basic authentication, so the group team-a arrives as
// "Basic " + base64("team-a:x").
const groupsHeader = "X-Forwarded-Groups"

// AllTeams stands for every team in [TeamOptions.TeamsByGroup]. As the name of a group, it grants nothing.
const AllTeams = "*"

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
	// TeamsByGroup lists the teams that each group grants, or [AllTeams]. If it is empty, each group grants the team of
	// the same name.
	TeamsByGroup map[string][]string
	// ExternalURL is where users reach the UI, such as https://ml.example.com/sidenote/. The UI is served under its path,
	// which must be clean and need no escaping. The zero value means the root of any allowed host.
	ExternalURL url.URL
	// Refusal optionally says why the table refuses all events, or returns "". It must name no team.
	Refusal func() string
	// Budget limits the memory of pages. Users with the same teams share one account. Nil means no limit.
	Budget *membudget.Budget
	// Now defaults to time.Now, and Logger to no logging.
	Now    func() time.Time
	Logger *zap.Logger
}

// NewForTeams returns a read-only UI that shows each user the exchanges of their own teams. A proxy in front of it must
// authenticate the user, and pass their groups in the header X-Forwarded-Groups, each as
// "Basic BASE64(GROUP:PASSWORD)". The password is ignored.
func NewForTeams(querier table.Querier, options TeamOptions) http.Handler {
	authorize := func(r *http.Request) (site.Viewer, error) {
		groups, err := userGroups(r, options)
		if err != nil {
			return site.Viewer{}, err
		}
		user := site.Viewer{Groups: groups, Teams: grantedTeams(groups, options.TeamsByGroup)}
		// The empty account is the operator's, so users without teams need another.
		user.Account = cmp.Or(strings.Join(user.Teams, ","), ",")
		if slices.Contains(user.Teams, AllTeams) {
			user.Querier = table.WithoutDetails(querier)
		} else {
			user.Querier = table.Scoped(querier, table.Scope{TeamBy: options.TeamBy, Teams: user.Teams})
		}
		return user, nil
	}

	prefix := strings.TrimSuffix(options.ExternalURL.Path, "/")
	s := site.New(site.Options{
		Authorize: authorize, PathPrefix: prefix,
		Refusal: options.Refusal, Budget: options.Budget, Now: options.Now, Logger: options.Logger,
	})

	pages := &queryPages{Server: s, teamBy: options.TeamBy, prices: options.Prices, drift: options.Drift}
	pages.addLosses = func(view *listView, r *site.Request) { view.LostBodies = pages.lostBodies(r) }
	pages.register()

	denyReplays := func(http.ResponseWriter, *site.Request) error {
		return fmt.Errorf("page %w: only the operator's web UI has replays", table.ErrNotFound)
	}
	for _, path := range []string{site.ReplaysPath, "/replay/", site.ComparePath} {
		s.HandleRoute("GET "+path, site.Route{Handler: denyReplays, OwnField: replaypage.OutcomeField})
	}

	mux := http.NewServeMux()
	mux.Handle(prefix+"/", http.StripPrefix(prefix, s))
	if prefix != "" {
		mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "this UI is under "+prefix+"/, and its proxy must pass that path on", http.StatusNotFound)
		})
	}
	return access.Guard{Hosts: options.Hosts, ExternalURL: options.ExternalURL}.Wrap(mux)
}

// grantedTeams returns the sorted teams that a member of some groups may read.
func grantedTeams(groups []string, teamsByGroup map[string][]string) []string {
	var teams []string
	for _, group := range groups {
		switch {
		case group == AllTeams:
			// Whoever may create groups must not become an auditor by choosing a name.
		case len(teamsByGroup) == 0:
			teams = append(teams, group)
		default:
			teams = append(teams, teamsByGroup[group]...)
		}
	}
	slices.Sort(teams)
	return slices.Compact(teams)
}

// userGroups returns the user's groups from the proxy's groupsHeader. Without any, it returns [table.ErrForbidden].
func userGroups(r *http.Request, options TeamOptions) ([]string, error) {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil || !options.Proxy.Contains(peer.Addr().Unmap()) {
		return nil, fmt.Errorf("%w: open this UI through its authenticating proxy", table.ErrForbidden)
	}

	var groups []string
	for _, header := range r.Header.Values(groupsHeader) {
		for value := range strings.SplitSeq(header, ",") {
			group := strings.TrimSpace(value)
			if group != "" && !options.PlainGroups {
				if group, err = decodeGroup(group); err != nil {
					return nil, err
				}
			}
			if group != "" {
				groups = append(groups, group)
			}
		}
	}
	if len(groups) == 0 {
		return nil, fmt.Errorf("%w: you are not in any group, ask the operator of the proxy", table.ErrForbidden)
	}
	return groups, nil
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
