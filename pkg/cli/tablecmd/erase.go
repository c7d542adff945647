/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

type eraseOptions struct {
	filter      filterFlags
	from        location
	reason      string
	isConfirmed bool
}

func newEraseCommand() *cobra.Command {
	var options eraseOptions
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
		RunE: func(command *cobra.Command, args []string) error {
			return withRemedy(options.run(command, args))
		},
	}
	options.filter.addTo(command)
	options.from.addTo(command)
	command.Flags().StringVar(&options.reason, "reason", "",
		"`text` that says why, such as a ticket number. It is stored as written and cannot be erased, "+
			"so it must not contain personal data")
	command.Flags().BoolVar(&options.isConfirmed, "yes", false, "do not ask for confirmation")
	return command
}

func (o *eraseOptions) run(command *cobra.Command, args []string) error {
	filter, err := o.filter.parse(args)
	if err != nil {
		return err
	}
	if len(filter.Values()) == 0 {
		return errors.New("a filter is required, such as --where user_id=42")
	}
	request := table.EraseRequest{Filter: filter, Reason: o.reason}
	if err := request.Validate(); err != nil {
		return err
	}
	if !o.from.isServer() {
		return fmt.Errorf("invalid --from %s: erase requires a running table server. "+
			"Start sidenote table with this table's --dir, and omit --from", o.from)
	}
	server, err := o.from.connect()
	if err != nil {
		return err
	}

	ctx := command.Context()
	count, err := server.Count(ctx, filter)
	if err != nil {
		return err
	}
	if count.Exchanges == 0 {
		if err := table.CheckFields(ctx, server, filter); err != nil {
			return err
		}
	}

	out := command.OutOrStdout()
	fmt.Fprintf(out, "The table at %s has %d matching exchanges. ", server.name, count.Exchanges)
	if !o.isConfirmed && !confirm(command.InOrStdin(), out, "Erase them, including from previous file versions?") {
		return errors.New("nothing was erased")
	}

	erasure, err := server.Erase(ctx, request)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Erased %d exchanges from %d files.\n", erasure.Exchanges, erasure.Files)
	if len(erasure.Remains) > 0 {
		fmt.Fprintf(out, "Copies may remain in:\n  %s\n", strings.Join(erasure.Remains, "\n  "))
	}
	return unreadableFilesError(erasure.Unreadable)
}

// confirm asks a question. Anything but yes, including the end of the input, means no.
func confirm(in io.Reader, out io.Writer, question string) bool {
	fmt.Fprint(out, question+" [y/N] ")
	var reply string
	_, _ = fmt.Fscanln(in, &reply)
	return strings.EqualFold(reply, "y") || strings.EqualFold(reply, "yes")
}
