/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package command implements the client commands for an inference table: find, replay and erase.
package command

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// OpenBucket opens the bucket of a URL.
type OpenBucket = func(ctx context.Context, url string) (table.Files, error)

// All returns the commands. With openBucket they read buckets, too.
func All(openBucket OpenBucket) []*cobra.Command {
	commands := []*cobra.Command{findCommand(openBucket), replayCommand(openBucket), eraseCommand()}
	for _, command := range commands {
		command.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
			return fmt.Errorf("%w. To filter, use search text, --since, --until and --where NAME=VALUE", err)
		})
	}
	return commands
}
