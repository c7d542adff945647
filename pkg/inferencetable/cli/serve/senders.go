/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package serve

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/ingest"
)

// endsAuthentication reports whether the flags are just --sender=none. An empty value cannot mean that, because an
// empty variable in a manifest must not switch authentication off.
func (o *tableOptions) endsAuthentication() bool {
	return o.senders.Issuer == "" && slices.Equal(o.senders.Subjects, []string{"none"})
}

// restrictSenders applies --routes or --sender. Without them it applies those of an earlier run, so that lost
// settings do not open the table to every sender.
func (o *tableOptions) restrictSenders() (err error) {
	areRoutesGiven := o.hasRoutes
	switch {
	case o.endsAuthentication():
		o.server.Senders = new(embedded.Senders)
	case o.senders.Issuer != "":
		o.server.Senders = &embedded.Senders{Issuer: o.senders.Issuer, Subjects: o.senders.Subjects}
	case o.hasRoutes:
		o.server.Senders = new(embedded.Senders)
		o.server.Senders.RoutesPath, err = filepath.Abs(o.routesPath)
	default:
		err = o.recallSenders()
	}

	switch {
	case err != nil:
	case o.senders.Issuer != "":
		o.senders.Logger = o.server.Logger
		o.server.Authenticator, err = ingest.NewAuthenticator(o.senders)
	case o.hasRoutes:
		if o.server.Routes, err = readRoutes(o.routesPath); err == nil {
			o.server.Routes.AreRemembered = !areRoutesGiven
		}
	case o.catalogURL != "" || o.teamUIAddress != "":
		o.server.Logger.Warn("any sender can write to the table of any team; set --routes or --sender")
	}
	return err
}

func (o *tableOptions) recallSenders() error {
	remembered, err := embedded.LoadSenders(o.server.DB.Dir)
	if err != nil || (remembered.RoutesPath == "" && remembered.Issuer == "") {
		return err
	}
	// The chart removes the file to end its routes. Refusing to start would lose events.
	if _, err := os.Stat(remembered.RoutesPath); remembered.RoutesPath != "" && errors.Is(err, fs.ErrNotExist) {
		o.server.Logger.Warn("the routes of an earlier run are gone, so any sender can claim any namespace; "+
			"set --routes or --sender, or pass --sender=none", zap.String("file", remembered.RoutesPath))
		return nil
	}
	o.server.Logger.Warn("authenticating senders as in an earlier run; pass --sender=none to end that",
		zap.String("routes", remembered.RoutesPath), zap.String("issuer", remembered.Issuer))
	o.routesPath, o.hasRoutes = remembered.RoutesPath, remembered.RoutesPath != ""
	o.senders.Issuer, o.senders.Subjects = remembered.Issuer, remembered.Subjects
	return nil
}

func readRoutes(path string) (*ingest.Routes, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read --routes: %w", err)
	}
	routes, err := ingest.ParseRoutes(string(content))
	if err != nil {
		return nil, fmt.Errorf("invalid --routes %s: %w", path, err)
	}
	return routes, nil
}
