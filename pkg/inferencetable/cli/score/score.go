/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package score implements "sidenote score", which attaches feedback and evaluation scores to exchanges.
package score

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/filterflag"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/progress"
)

type scoreOptions struct {
	from    tableclient.Flags
	file    string
	columns []string
	where   []string
	// defaults holds the fields that the flags set.
	defaults table.Score
}

// NewCommand returns the command "score".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var options scoreOptions
	command := &cobra.Command{
		Use:   "score {ID NAME=VALUE... | --file FILE [--column NAME]...}",
		Short: "Attach feedback or an evaluation score to a request",
		Long: `Attach a score to a logged request, such as user feedback or an evaluation result.

ID is the first word that find prints for a request, or the request's correlation,
response or request ID. VALUE is a number (helpful=0.5), true or false, which are
stored as 1 and 0, or a label (tone=rude). Scoring the same request and name again
replaces the earlier score, unless you give another --id.

--file reads one score from each line of an .xlsx, CSV or JSON lines file. An .xlsx
or CSV file needs a header row with the names of the fields. Each score needs the
fields "exchange" (the rated request's correlation, response or request ID), "name",
and either "value" or "label". The optional fields "explanation", "source" and "id"
override the flags of the same names. The optional field "time" is read as UTC
unless it has a zone.

--file imports no scores if any line is invalid. The size limit is 128 MiB for an
.xlsx file, 256 MiB for any other file, and 4 MiB for one line or cell.

With --column, the file is a list of requests from find -o xlsx, find -o csv or the
web UI, to which you have added that column. Each cell with a value becomes a score.
Put the explanations in a column NAME_explanation. If you import only one column,
you can instead put them in a column named "explanation".

The exit status is 1 if a score's ID for the rated request matches no request, or
matches several. The table server keeps such a score for up to 14 days, hidden from
queries, in case the rated request arrives later.

If you run several table servers, identify the request by its correlation ID. With
a response or request ID, the score is hidden until the request is older than
the servers' flush interval, which is one hour by default.`,
		Example: `  # Mark an answer as bad:
  sidenote score chatcmpl-17 helpful=0 --source human --explanation "Wrong address"

  # Add a second reviewer's opinion. score.helpful is then the mean of both:
  sidenote score chatcmpl-17 helpful=1 --id reviewer-2

  # Load a file with the columns exchange, name and value:
  sidenote score --file reviews.csv

  # Load the column quality, which a reviewer has added to a download:
  sidenote score --file requests.xlsx --column quality

  # Find the bad answers:
  sidenote find --where 'score.helpful<1'`,
		RunE: func(command *cobra.Command, args []string) error {
			return tableclient.WithServerRemedy(options.run(command, args, backends))
		},
	}
	options.from.AddTo(command, backends.Cluster)
	flags := command.Flags()
	flags.Lookup("from").Usage = "`URL` of the table's web UI. If another user or machine runs the server, use the URL " +
		"with the access token that the server printed at startup"
	flags.StringVarP(&options.file, "file", "f", "",
		".xlsx, CSV or JSON lines `file` with scores, or - for standard input")
	flags.StringArrayVar(&options.columns, "column", nil,
		"`name` of a column of --file to import as the score of that name. Can be repeated")
	flags.StringArrayVar(&options.where, "where", nil,
		"score only a request with this `NAME=VALUE`, such as component=predictor, if several have the ID. "+
			"Can be repeated")
	flags.StringVar(&options.defaults.ID, "id", table.ScoreIDFromCLI,
		"`name` of the reviewer, such as reviewer-1. A request keeps one score for each score name and reviewer")
	flags.StringVar((*string)(&options.defaults.Source), "source", "",
		"`kind` of reviewer: human, code or llm")
	flags.StringVar(&options.defaults.Explanation, "explanation", "", "`text` that says why the score was given")
	return command
}

func (o *scoreOptions) run(command *cobra.Command, args []string, backends tableclient.Backends) error {
	if !o.from.Location.IsServer() {
		return errors.New("invalid --from: score requires a running table server, so give the URL of its web UI")
	}
	where, err := parseWhere(o.where)
	if err != nil {
		return err
	}
	var scores source
	var count int
	ctx := command.Context()
	switch {
	case o.file == "" && len(o.columns) > 0:
		return errors.New("--column needs --file")
	case o.file != "" && len(args) == 0:
		input := command.InOrStdin()
		if o.file != "-" {
			file, err := os.Open(o.file)
			if err != nil {
				return fmt.Errorf("read --file: %w", err)
			}
			defer file.Close()
			input = file
		}
		var ignored omissions
		scores, count, ignored, err = o.checkFile(input)
		if missing, isMissing := errors.AsType[*missingColumnError](err); isMissing {
			missing.attributes = o.listAttributes(ctx, backends, where)
		}
		if err != nil {
			return fmt.Errorf("invalid --file %s: %w", o.file, err)
		}
		if len(ignored.columns) > 0 && len(o.columns) > 0 {
			ignored.columns = addedColumns(ignored.columns, o.listAttributes(ctx, backends, where))
		}
		if len(ignored.columns) > 0 {
			fmt.Fprintf(command.ErrOrStderr(), "Warning: these columns are ignored: %s. Comments are read from the column "+
				"explanation, or with --column from NAME_explanation\n", listColumns(ignored.columns))
		}
		if len(ignored.unrated) > 0 {
			fmt.Fprintf(command.ErrOrStderr(), "Warning: a comment is stored only with a score. To keep the comments on "+
				"these requests, rate them: %s\n", listColumns(ignored.unrated))
		}
	case o.file == "" && len(args) >= 2:
		if count, err = fromArguments(strings.TrimSpace(args[0]), args[1:]).withDefaults(o.defaults).check(); err != nil {
			return err
		}
	default:
		return errors.New("give either an ID and NAME=VALUE, such as chatcmpl-17 helpful=1, or --file")
	}

	target, err := o.from.OpenFor(ctx, backends, command.ErrOrStderr(), new(table.ScoreFilter(where)))
	if err != nil {
		return err
	}
	defer target.Close()
	if o.file == "" {
		id, err := expandShortID(ctx, target, strings.TrimSpace(args[0]), where)
		if err != nil {
			return err
		}
		scores = fromArguments(id, args[1:]).withDefaults(o.defaults)
	}

	outcomes, err := send(ctx, target, scores, count, where)
	if err != nil {
		return err
	}
	return report(command.OutOrStdout(), outcomes, count)
}

// checkFile returns the scores of --file and their number, if all are valid, and what it leaves out.
func (o *scoreOptions) checkFile(input io.Reader) (scores source, count int, ignored omissions, err error) {
	content, err := makeRereadable(input)
	if err != nil {
		return nil, 0, ignored, err
	}
	stopSpinner := progress.StartSpinner("Checking scores")
	defer stopSpinner()
	if scores, ignored, err = fromFile(content, o.columns); err != nil {
		return nil, 0, ignored, err
	}
	scores = scores.withDefaults(o.defaults)
	if count, err = scores.check(); err == nil && count == 0 {
		err = errNoScores
		if len(o.columns) > 0 {
			err = fmt.Errorf("it has no scores: fill in some cells of %s", listColumns(o.columns))
		}
	}
	return scores, count, ignored, err
}

// listAttributes returns the table's metadata attributes. They only shorten a message, so it ignores errors.
func (o *scoreOptions) listAttributes(
	ctx context.Context, backends tableclient.Backends, where map[string]string,
) []string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	filter := table.ScoreFilter(where)
	target, err := o.from.OpenFor(ctx, backends, io.Discard, &filter)
	if err != nil {
		return nil
	}
	defer target.Close()
	attributes, _ := target.MetadataKeys(ctx, filter)
	return attributes
}

func parseWhere(conditions []string) (map[string]string, error) {
	parameters, err := filterflag.ParseWhere(conditions)
	if err != nil {
		return nil, err
	}
	filter, err := table.ParseFilter(parameters, time.Now())
	if err != nil {
		return nil, err
	}
	where, err := filter.ScoreWhere()
	if err != nil {
		return nil, fmt.Errorf("invalid --where: %w", err)
	}
	return where, nil
}

// expandShortID turns a short ID, as the find command prints it, into the correlation ID that servers require. It adds
// the conditions that select this exchange to where. Any other ID is returned as it is.
func expandShortID(ctx context.Context, querier table.Querier, id string, where map[string]string) (string, error) {
	var unreadable table.UnreadableFiles
	matches, err := table.FindByShortID(ctx, querier, table.Query{Projection: table.WithoutBodies}, id, &unreadable)
	if err != nil {
		return "", err
	}
	if len(unreadable) > 0 {
		return "", fmt.Errorf("look up %s: %w", id, unreadable[0])
	}
	expanded := id
	for _, x := range matches {
		if isTaken := expanded != id && expanded != x.CorrelationID; isTaken {
			return "", fmt.Errorf("several requests have the ID %q: use the correlation ID", id)
		}
		expanded = x.CorrelationID
		conditions := x.ScoreWhere()
		maps.Copy(conditions, where) // The user's conditions take precedence.
		maps.Copy(where, conditions)
	}
	return expanded, nil
}
