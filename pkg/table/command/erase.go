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

	"github.com/sidenote-dev/sidenote/pkg/table"
)

func eraseCommand() *cobra.Command {
	var chosen choice
	var yes bool
	command := &cobra.Command{
		Use:   "erase [WORDS]",
		Short: "Delete what models were asked and answered, such as a person's questions",
		Long: `Delete exchanges from an inference table for ever, while sidenote dev or sidenote
table runs. First it says how many there are.

The files are written again without them. Earlier versions of the files that a
bucket of S3 keeps are deleted, too. If the bucket has locked them, the command
says until when, and the table deletes them later.`,
		Example: `  # Everything of a person in one team:
  sidenote erase --where user_id=42 --where team=risk

  # Wherever a name is written:
  sidenote erase Erika Mustermann`,
		RunE: func(command *cobra.Command, words []string) error {
			query, err := chosen.query(words)
			if err == nil && len(query) == 0 {
				err = errors.New("write whose exchanges to erase, such as --where user_id=42")
			}
			if err != nil {
				return err
			}
			if !isPage(chosen.from) {
				return fmt.Errorf("--from %s: only a table that runs can erase. Start sidenote table with its --dir, and leave out --from", chosen.from)
			}
			found, err := chosen.count(command.Context(), query)
			if err != nil {
				return err
			}
			out := command.OutOrStdout()
			fmt.Fprintf(out, "The table at %s has %d such exchanges. ", hostOf(chosen.from), found)
			if !yes {
				fmt.Fprint(out, "Erase them, also from earlier versions of its files? [y/N] ")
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
			fmt.Fprintf(out, "Erased %d exchanges, and changed %d files.\n", erased.Exchanges, erased.Files)
			if len(erased.Remains) > 0 {
				fmt.Fprintf(out, "These may still have some of them:\n  %s\n", strings.Join(erased.Remains, "\n  "))
			}
			if len(erased.Unreadable) > 0 {
				return unreadableError(erased.Unreadable)
			}
			return nil
		},
	}
	flags := command.Flags()
	chosen.addFlags(flags)
	flags.BoolVar(&yes, "yes", false, "don't ask")
	return command
}

// hostOf returns the host and port of a page, and the name of a folder or a bucket as it is.
func hostOf(from string) string {
	if at, err := url.Parse(from); err == nil && isPage(from) {
		return at.Host
	}
	return from
}
