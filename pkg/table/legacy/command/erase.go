/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package command

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

func eraseCommand() *cobra.Command {
	var chosen choice
	var yes bool
	command := &cobra.Command{
		Use:   "erase [TEXT]",
		Short: "Permanently delete exchanges from an inference table",
		Long: `Permanently delete the exchanges that match the filters and contain TEXT, for
example to fulfill a user's deletion request. The filters are the same as for
find, and at least one is required. The command prints the number of matches and
asks for confirmation. It needs a running sidenote dev or sidenote table.

The affected Parquet files are rewritten. In a versioned S3 bucket, their
noncurrent versions are deleted too. If Object Lock prevents that, the command
prints when the lock expires, and the table server deletes them later.`,
		Example: `  # Erase the exchanges of one user in one team:
  sidenote erase --where user_id=42 --where team=risk

  # Erase every exchange that contains an email address:
  sidenote erase user@example.com`,
		RunE: func(command *cobra.Command, words []string) error {
			query, err := chosen.query(words)
			if err == nil && len(query) == 0 {
				err = errors.New("a filter is required, such as --where user_id=42")
			}
			if err != nil {
				return err
			}
			if !isPage(chosen.from) {
				return fmt.Errorf("invalid --from %s: erase requires a running table server. "+
					"Start sidenote table with this table's --dir, and omit --from", chosen.from)
			}
			found, err := chosen.count(command.Context(), query)
			if err != nil {
				return err
			}
			out := command.OutOrStdout()
			fmt.Fprintf(out, "The table at %s has %d matching exchanges. ", hostOf(chosen.from), found)
			if !yes {
				fmt.Fprint(out, "Erase them, including from previous file versions? [y/N] ")
				var answer string
				_, _ = fmt.Fscanln(command.InOrStdin(), &answer)
				if !strings.EqualFold(answer, "y") && !strings.EqualFold(answer, "yes") {
					return errors.New("nothing was erased")
				}
			}
			var erased table.Erased
			if err := callJSON(command.Context(), http.MethodDelete, chosen.from, "/exchanges", query, &erased); err != nil {
				return err
			}
			fmt.Fprintf(out, "Erased %d exchanges from %d files.\n", erased.Exchanges, erased.Files)
			if len(erased.Remains) > 0 {
				fmt.Fprintf(out, "Copies may remain in:\n  %s\n", strings.Join(erased.Remains, "\n  "))
			}
			if len(erased.Unreadable) > 0 {
				return unreadableError(erased.Unreadable)
			}
			return nil
		},
	}
	flags := command.Flags()
	chosen.addFlags(flags)
	flags.BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return command
}

// hostOf returns the host and port of a page, and the name of a folder or a bucket as it is.
func hostOf(from string) string {
	if at, err := url.Parse(from); err == nil && isPage(from) {
		return at.Host
	}
	return from
}
