/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package serve

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

func (o *tableOptions) validate() error {
	storage := o.server.DB
	if err := metadata.CheckNotReserved(storage.TeamBy); err != nil {
		return fmt.Errorf("invalid --team-by: %w: send the team in another attribute, such as team", err)
	}
	switch {
	case storage.Dir == "":
		return errors.New("invalid --dir: must not be empty")
	case storage.FlushInterval < minFlushInterval:
		return fmt.Errorf("invalid --flush-interval %v: must be at least %v, such as 10m or 1h",
			storage.FlushInterval, minFlushInterval)
	case o.server.DriftInterval != 0 && o.server.DriftInterval < minDriftInterval:
		return fmt.Errorf("invalid --drift-interval %v: must be 0, or at least %v, such as 1h",
			o.server.DriftInterval, minDriftInterval)
	case o.server.DriftInterval == 0 && o.sinkURL != "" && !o.server.ExchangeEvents:
		return fmt.Errorf("--sink or $%s would receive nothing with --drift-interval=0: "+
			"remove one of them, or add --exchange-events", sinkVariable)
	case o.server.ExchangeEvents && o.sinkURL == "":
		return fmt.Errorf("--exchange-events requires --sink or $%s", sinkVariable)
	case storage.Servers < 1:
		return fmt.Errorf("invalid --tables %d: must be at least 1", storage.Servers)
	case storage.Shard < 0 || storage.Shard >= storage.Servers:
		return fmt.Errorf("invalid --shard %d: must be from 0 to %d, or set --tables", storage.Shard, storage.Servers-1)
	case o.trinoURL != "" && o.catalogURL == "":
		return errors.New("--trino requires --catalog")
	case o.teamUIAddress == "" && (o.teamUIURL != "" || len(o.teamGroups) > 0 || o.userHeader != ""):
		return errors.New("--team-ui-url, --team-group and --team-user-header require --team-ui-address")
	case invalidUserHeader.MatchString(o.userHeader):
		return errors.New("invalid --team-user-header: must name a header without credentials, such as X-Forwarded-Email")
	case o.server.OTLPContent && o.server.OTLPEndpoint == "":
		return errors.New("--otlp-content requires --otlp")
	case (o.senders.Issuer == "") != (len(o.senders.Subjects) == 0) && !o.endsAuthentication():
		// An empty variable in a manifest must not switch authentication off.
		return errors.New("invalid --issuer or --sender: both must have a value, or neither")
	default:
		return nil
	}
}

func (o *tableOptions) setRetentions() (err error) {
	options := &o.server.DB
	if options.RetentionDays, err = parseRetention("--retention", o.retention); err != nil {
		return err
	}
	if options.BodyRetentionDays, err = parseRetention("--body-retention", o.bodyRetention); err != nil {
		return err
	}
	if options.RetentionDays > 0 && options.BodyRetentionDays >= options.RetentionDays {
		return fmt.Errorf("invalid --body-retention %q: must be shorter than --retention, which deletes whole rows after %s",
			o.bodyRetention, o.retention)
	}
	return nil
}

// parseRetention parses a number of days, such as 30d. It returns 0 for an empty value, which retains everything.
func parseRetention(flag, value string) (days int, err error) {
	if value == "" {
		return 0, nil
	}
	number, hasUnit := strings.CutSuffix(value, "d")
	days, err = strconv.Atoi(number)
	if err != nil || !hasUnit || days < 1 || days > maxRetentionDays {
		return 0, fmt.Errorf("invalid %s %q: must be from 1d to %dd, such as 30d", flag, value, maxRetentionDays)
	}
	return days, nil
}

func parseTeamProxy(value string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(value); err == nil {
		return netip.PrefixFrom(address, address.BitLen()), nil
	}
	prefix, err := netip.ParsePrefix(value)
	if err != nil {
		return netip.Prefix{}, fmt.Errorf(
			"invalid --team-proxy %q: must be an IP address or a CIDR range, such as 10.1.0.0/16", value)
	}
	return prefix, nil
}

// invalidUserHeader matches what is no header name, or would put credentials into the log.
var invalidUserHeader = regexp.MustCompile(`(?i)[^\w.-]|(authorization|cookie|token)$`)

// teamURLPattern allows only paths that are clean and need no escaping.
var teamURLPattern = regexp.MustCompile(`^https?://[^/?#@]+(/[\w~-][\w.~-]*)*/?$`)

// parseTeamURL parses --team-ui-url. It returns the zero URL for an empty value.
func parseTeamURL(value string) (url.URL, error) {
	parsed, err := url.Parse(value)
	isMalformed := value != "" && !teamURLPattern.MatchString(value)
	if err != nil || isMalformed {
		return url.URL{}, fmt.Errorf("invalid --team-ui-url %q: must be an http or https URL with only a host and a "+
			"plain path, such as https://ml.example.com/sidenote/", value)
	}
	return *parsed, nil
}

// parseTeamGroups parses the values of --team-group. The last "=" divides each, because a group from LDAP has a name
// such as "cn=risk,ou=groups".
func parseTeamGroups(values []string) (map[string][]string, error) {
	teamsByGroup := make(map[string][]string)
	for _, value := range values {
		divider := strings.LastIndexByte(value, '=')
		if divider <= 0 || divider == len(value)-1 {
			return nil, fmt.Errorf("invalid --team-group %q: must be GROUP=TEAM, or GROUP=* for all teams", value)
		}
		group, team := value[:divider], value[divider+1:]
		if group == "*" {
			return nil, fmt.Errorf("invalid --team-group %q: the group * grants nothing, so name each group", value)
		}
		teamsByGroup[group] = append(teamsByGroup[group], team)
	}
	return teamsByGroup, nil
}
