/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package command

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/terminal"
)

func findCommand(openBucket OpenBucket) *cobra.Command {
	var output string
	var limit int
	chosen := choice{openBucket: openBucket}
	command := &cobra.Command{
		Use:   "find [TEXT]",
		Short: "Search the exchanges in an inference table",
		Long: `Print the exchanges that match the filters and contain TEXT, newest first. The
text search is case-insensitive, and several arguments are searched as one phrase.

By default, the command queries a running sidenote dev or sidenote table. With
--from, it can also read the files of a table whose server is not running.`,
		Example: `  # Find requests and responses that mention an invoice:
  sidenote find invoice

  # List a team's failures in the last 24 hours:
  sidenote find --where team=risk --where failed=true --since 24h

  # Search a directory that sidenote dev --save has written:
  sidenote find --from my-table invoice

  # Print complete exchanges as JSON lines:
  sidenote find --where service=my-model --limit 0 -o json | jq .output`,
		RunE: func(command *cobra.Command, words []string) error {
			if output != "" && output != "json" {
				return fmt.Errorf("invalid --output %q: the only supported format is json", output)
			}
			ctx := command.Context()
			query, err := chosen.query(words)
			if err != nil {
				return err
			}
			closed, err := chosen.open(ctx, command.ErrOrStderr())
			if err != nil {
				return err
			}
			defer closed()
			query.Set("_limit", strconv.Itoa(limit))
			answer, err := call(ctx, http.MethodGet, chosen.from, "/exchanges.jsonl", query, "application/jsonl", nil)
			if err != nil {
				return err
			}
			defer answer.Close()
			lines := &counted{Reader: answer}
			if output == "json" {
				_, err = io.Copy(command.OutOrStdout(), lines)
			} else {
				err = show(command.OutOrStdout(), lines, query.Get("text"))
			}
			if err != nil {
				return err
			}
			fmt.Fprintln(command.ErrOrStderr(), chosen.sum(ctx, query, lines.count, limit)) // A pipe gets the exchanges alone.
			return nil
		},
	}
	flags := command.Flags()
	chosen.addFlags(flags)
	flags.IntVar(&limit, "limit", 50, "maximum `number` of exchanges to print, or 0 for all")
	flags.StringVarP(&output, "output", "o", "",
		"output `format`. With json, each exchange is printed as one line with all its columns")
	return command
}

// counted counts the lines that are read.
type counted struct {
	io.Reader
	count int
}

func (c *counted) Read(p []byte) (n int, err error) {
	n, err = c.Reader.Read(p)
	c.count += bytes.Count(p[:n], []byte("\n"))
	return n, err
}

// sum says how many of the chosen exchanges were printed.
func (c *choice) sum(ctx context.Context, query url.Values, printed, limit int) string {
	total, text := printed, query.Get("text")
	switch {
	case printed == 0 && strings.Contains(text, "="):
		return "No exchange contains this text. To filter by a column or attribute, use --where " + text
	case printed == 0:
		return "No exchange matches in " + c.asked
	case printed == limit:
		// To count what has a text, a table reads all texts.
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		var err error
		if total, err = c.count(ctx, query); err != nil {
			return fmt.Sprintf("First %d exchanges in %s (total unknown)", printed, c.asked)
		}
	}
	return fmt.Sprintf("%d of %d exchanges in %s", printed, total, c.asked)
}

// show prints the facts of each exchange, and below them the question and the answer, from where they have a text.
func show(to io.Writer, lines io.Reader, text string) error {
	wanted := regexp.MustCompile("(?i)" + regexp.QuoteMeta(text))
	decoder := json.NewDecoder(lines)
	for {
		var x table.Exchange
		if err := decoder.Decode(&x); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		status := "ok"
		switch {
		case x.Failed == nil:
			status = "pending"
		case x.Status != 0: // KServe's logger doesn't tell it.
			status = strconv.FormatInt(x.Status, 10)
		case *x.Failed:
			status = "failed"
		}
		if x.DurationMS != nil {
			status += fmt.Sprintf(" in %d ms", *x.DurationMS)
		}
		facts := fmt.Sprintf("%s  %s  %s  %s", x.Time.Time().Local().Format(time.DateTime), status, terminal.Preview(x.Service), terminal.Preview(x.Path))
		printed := strings.TrimSpace(facts) + "\n"
		for _, said := range []*string{&x.Input, &x.Output} {
			const before = 40
			if at := wanted.FindStringIndex(*said); at != nil && at[0] > before {
				*said = "…" + (*said)[at[0]-before:]
			}
		}
		question, answer := x.Lines()
		if question != "" {
			printed += "  input     " + terminal.Preview(question) + "\n"
		}
		if answer != "" {
			printed += "  output    " + terminal.Preview(answer) + "\n"
		}
		if _, err := io.WriteString(to, printed); err != nil {
			return err
		}
	}
}
