/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package erase implements "sidenote erase", which deletes exchanges permanently.
package erase

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/filterflag"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/internal/printer"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/internal/tempfiles"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

const outsideCopiesNote = `Note: copies outside the table are not erased. They can be in the Broker and its
Kafka topics, the sidecars' spools, dead letter sinks, other subscribers, OTLP
backends, the files of replay --save, warehouses and backups.`

const lateEventsNote = `Note: matching events that are still on their way will be stored. Only an erasure
by user_id or session_id, without a text or a comparison, also applies to those.`

const dryRunNote = `Note: only the erasure itself checks old file versions and snapshots, the volumes of
removed servers, the files that a search skips, and whether it can drop late events.
For a text, it also looks for bodies that cannot be read as text or were not decoded,
and for digits between the words.`

const guideURL = "https://github.com/sidenote-dev/sidenote/blob/main/docs/table/erase.md"

const anonymousAdvice = `the anonymous requests above may include some of this person. To go on:
  - forward the user or session to these services, so that future requests name it
  - search them with sidenote find TEXT for the person's name or address, and for phrases of their messages
  - erase the person's requests by that text, or by id
  - accept the rest with --allow-anonymous=SERVICE, or --allow-anonymous=all`

type eraseOptions struct {
	filter           filterflag.Flags
	from             []string
	cluster          tableclient.ClusterFlags
	skipsOthers      bool
	reason           string
	allowsLinked     bool
	allowsOpaque     bool
	allowedAnonymous []string
	allowedKeys      []string
	maxDelete        int
	isConfirmed      bool
	copyPath         string
	isDryRun         bool
}

// NewCommand returns the command "erase".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var options eraseOptions
	command := &cobra.Command{
		Use:   "erase [CONDITION]... [TEXT]",
		Short: "Permanently delete requests from an inference table",
		Long: `Permanently delete the requests that match the conditions and contain the phrase
TEXT, with their scores and their replayed or judged copies. An erasure by user
or session also deletes what other services logged for the same requests. Other
linked requests, such as later turns of a chat, are kept. The command lists them,
unless the filter has only a namespace, team, service, component or period.

The command is safe to run again. It asks for confirmation on a terminal. Without a
terminal, pass --yes, and also --max-delete if you erase by TEXT.

Exit status 0 means that the matching requests are gone from the table. With status
1, the command lists data that remains or that it could not check, such as requests
without a user ID. Status 2 means that the command could not run or finish.

Guide: ` + guideURL,
		Example: `  # Erase the requests of one user in one team:
  sidenote erase user_id=42 team=risk --reason "Ticket 1234"

  # Answer a request for access: write a user's data to a file, and erase nothing:
  sidenote erase user_id=42 --copy copy.jsonl --dry-run

  # Accept that the service "fraud" has anonymous requests:
  sidenote erase user_id=42 --allow-anonymous=fraud

  # Erase a user whom the sidecars have replaced by a pseudonym:
  sidenote erase user_id=ada@example.com --pseudonym-key-file key

  # Erase every request that contains an email address:
  sidenote erase user@example.com

  # Erase by a name in a script, unless more than 50 requests contain it:
  sidenote erase --where "text=$name" --max-delete 50 --yes

  # Erase in two table servers that share a catalog:
  sidenote erase --where user_id=42 --from http://localhost:9090 --from http://localhost:9091`,
		RunE: options.run,
	}
	options.filter.AddTo(command)
	options.filter.AddKeyFlag()
	flags := command.Flags()
	flags.StringArrayVar(&options.from, "from", []string{tableclient.DefaultLocation},
		"`URL` of the table server's web UI. Repeat it for each server that shares the catalog. If another user or machine "+
			"runs the server, use the URL with the access token that the server printed at startup")
	options.cluster.AddTo(command, backends.Cluster)
	if backends.Cluster != nil {
		command.Example += "\n\n" + `  # Erase in the table of a Kubernetes namespace, which needs -n or --context:
  sidenote erase -n team-a --where user_id=42`
		flags.BoolVar(&options.skipsOthers, "skip-other-tables", false,
			"erase only in the table that sidenote find uses, even if the namespace also sends events to other tables")
	}
	flags.StringVar(&options.reason, "reason", "",
		"`text` that explains the erasure, such as a ticket number. The table server logs it as written, so it must not "+
			"contain personal data")
	flags.BoolVar(&options.allowsOpaque, "allow-opaque-bodies", false,
		"exit with status 0 even if there are bodies that cannot be read as text, "+
			"such as images, tensors and compressed files, also in base64")
	flags.BoolVar(&options.allowsLinked, "allow-linked", false,
		"exit with status 0 even if linked requests are kept, such as other hops and later turns")
	flags.StringSliceVar(&options.allowedAnonymous, "allow-anonymous", nil,
		"exit with status 0 even if these `services`, or \"all\", have requests without the user_id or session_id")
	flags.StringSliceVar(&options.allowedKeys, "allow-missing-key", nil,
		"exit with status 0 even if requests have pseudonyms of the keys with these `IDs`, for which there is no "+
			"--pseudonym-key-file")
	flags.IntVar(&options.maxDelete, "max-delete", 0,
		"delete nothing, and exit with status 2, if more than this `number` of requests match. Their scores and linked "+
			"requests do not count, but other scores that contain the text do. By default, an erasure by text is limited "+
			"to the number that you confirm")
	flags.StringVar(&options.copyPath, "copy", "", "first write all that will be deleted to this new `file`, as JSON lines")
	flags.BoolVar(&options.isDryRun, "dry-run", false, "only report what would be deleted and kept")
	flags.BoolVar(&options.isConfirmed, "yes", false, "do not ask for confirmation. A text then needs --max-delete")
	return command
}

func (o *eraseOptions) run(command *cobra.Command, args []string) error {
	o.filter.ShowsTimes = !o.isConfirmed
	filter, err := o.filter.ParseErasure(args)
	if err != nil {
		return err
	}
	if len(filter.Values()) == 0 {
		return errors.New("a filter is required, such as --where user_id=42")
	}
	request := erasure.Request{Filter: filter, Reason: o.reason, AllServers: true, AllowsOpaqueBodies: o.allowsOpaque}
	request.AllowedAnonymous, request.AllowedMissingKeys = o.allowedAnonymous, o.allowedKeys
	request.AllowsLinked = o.allowsLinked
	if command.Flags().Changed("max-delete") {
		request.MaxDelete = &o.maxDelete
	}
	if err := request.Validate(); err != nil {
		return err
	}
	if err := request.RequireLimit("--max-delete"); err != nil && o.isConfirmed && !o.isDryRun {
		return err
	}
	if strings.HasPrefix(o.reason, "--") { // An empty variable in a script must not drop --dry-run or --copy.
		return fmt.Errorf("--reason needs a text before %s", o.reason)
	}
	tempfiles.WarnOfLeftovers(command.ErrOrStderr(), o.copyPath) // Without --copy, it checks the working directory.
	if err := checkCopyPath(o.copyPath); err != nil && command.Flags().Changed("copy") {
		return err
	}

	defer tempfiles.CancelOnHangup(command)()
	ctx := command.Context()
	out := command.OutOrStdout()
	targets, err := o.connect(ctx, filter, command.ErrOrStderr())
	if err != nil {
		return fmt.Errorf("nothing was erased: %w", err)
	}
	count, err := o.countMatches(ctx, findScreen(command), targets)
	if err != nil {
		return fmt.Errorf("nothing was erased: %w", err)
	}
	if err := request.CheckLimit(count); err != nil {
		return err
	}
	// If nothing matches, check the filter for a misspelled attribute. Continue even if an attribute is unknown: an
	// interrupted erasure may have removed all rows with that attribute, and still needs to be finished.
	var fieldErr error
	if count.Exchanges == 0 {
		fieldErr = table.CheckFields(ctx, tableclient.Merge(collectServers(targets)), filter)
	}

	printPeriod(out, filter)
	for _, target := range targets {
		fmt.Fprintln(out, target.summary())
	}
	if !o.isConfirmed && !o.isDryRun {
		if err := askUser(command, erasureQuestion(targets, count), filter.HasWords()); err != nil {
			return errors.Join(err, fieldErr)
		}
	}
	if request.MaxDelete == nil && filter.HasWords() {
		request.MaxDelete = new(count.Total()) // The user has confirmed this number.
	}
	report := erasureReport{hasUnknownField: fieldErr != nil}
	if o.copyPath != "" {
		if report.copied, err = writeCopy(ctx, o.copyPath, targets); err != nil {
			return fmt.Errorf("nothing was erased, because the copy could not be completed: %w", err)
		}
		fmt.Fprintf(out, "Copied %s and %s to %s.\n",
			strutil.Count(report.copied.Exchanges, "request"), strutil.Count(report.copied.Scores, "score"), o.copyPath)
	}
	err = o.eraseAll(ctx, out, targets, request, &report)
	if report.knowsAttributes {
		return err
	}
	return errors.Join(err, fieldErr)
}

// countMatches sets the matches of each target, and returns their sum. Before a question, it shows some of them on
// screen, unless that is nil.
func (o *eraseOptions) countMatches(
	ctx context.Context, screen io.Writer, targets []*eraseTarget,
) (erasure.Matches, error) {
	var total erasure.Matches
	for _, target := range targets {
		if err := target.count(ctx, o.allowedKeys, o.filter.Keys); err != nil {
			return total, err
		}
		total.Exchanges += target.matches
		total.Scores += target.preview.OtherScores

		if screen != nil && !o.isConfirmed && target.matches > 0 && target.filter.HasWords() {
			if err := printPreview(ctx, screen, target.whole.Querier, target.filter); err != nil {
				return total, err
			}
		}
	}
	return total, nil
}

// erasureQuestion returns what the user has to confirm.
func erasureQuestion(targets []*eraseTarget, count erasure.Matches) string {
	// A pronoun could refer to the rows that the summary has just listed as kept.
	object := "the " + strutil.Count(count.Exchanges, "matching request")
	takesMore := slices.ContainsFunc(targets, func(t *eraseTarget) bool {
		return t.preview.Linked+t.preview.Scores+t.preview.NamedScores > 0
	})
	if takesMore {
		object += " with any scores and linked requests"
	}
	if count.Scores > 0 {
		object += ", and " + strutil.Count(count.Scores, "matching score") + " of other requests"
	}
	if cluster := targets[0].cluster; cluster != nil {
		object += " in " + cluster.String()
	}
	return fmt.Sprintf("Erase %s, including from previous file versions?", object)
}

// printPeriod shows what a time such as "yesterday" has become, which depends on this machine's clock and time zone.
func printPeriod(out io.Writer, filter table.Filter) {
	if !filter.Since.IsZero() {
		fmt.Fprintf(out, "Since %s (inclusive).\n", format.ExactTime(filter.Since))
	}
	if !filter.Until.IsZero() {
		fmt.Fprintf(out, "Until %s (exclusive).\n", format.ExactTime(filter.Until))
	}
}

// printPreview prints the newest matching requests, with the search phrase marked.
func printPreview(ctx context.Context, out io.Writer, querier table.Querier, filter table.Filter) error {
	const maxHits = 5

	query := table.SearchQuery{Query: table.Query{Filter: filter, Projection: table.WithoutBodies, Limit: maxHits + 1}}
	shown := 0
	// Ignore unreadable files here, because the erasure itself reports them.
	for hit, err := range table.SkipUnreadable(querier.Search(ctx, query), nil) {
		if err != nil {
			return err
		}
		if shown == maxHits {
			fmt.Fprintln(out, "... and more")
			return nil
		}
		shown++
		fmt.Fprint(out, printer.FormatHit(hit, table.Sort{}))
	}
	return nil
}

// eraseAll erases from every table, even if one of them fails.
func (o *eraseOptions) eraseAll(
	ctx context.Context, out io.Writer, targets []*eraseTarget, request erasure.Request, report *erasureReport,
) error {
	var errs []error
	for _, target := range targets {
		errs = append(errs, target.erase(ctx, request, o.isDryRun, report))
	}
	if errors.Join(errs...) != nil && report.copied != nil && !o.isDryRun {
		errs = append(errs, fmt.Errorf("the erasure did not finish. Keep %s, because a second copy would not include what "+
			"is already erased. Run the command again, without --copy or with another name", o.copyPath))
	}
	if o.isDryRun {
		fmt.Fprintln(out, "Dry run: nothing was erased. What follows would hold after the erasure.\n"+dryRunNote)
		report.printRemains(out)
	}
	if report.hasResults {
		report.print(out)
	}
	if len(report.kept) > 0 {
		fmt.Fprintln(out, "These requests were kept, and may have the same content. To erase them:")
		fmt.Fprintf(out, "  %s\n", strings.Join(report.kept, "\n  "))
	}
	fmt.Fprint(out, strings.Join(report.redacted, ""))
	report.printAnonymous(out)
	for _, target := range targets {
		if pseudonym.IsAddress(target.filter.Text) && len(target.missingKeys) > 0 {
			fmt.Fprintln(out, target.describeErasureByUser(o.filter.KeyFiles))
		}
	}
	return errors.Join(errors.Join(errs...), report.check(request))
}

// erasureReport sums up the erasures of several servers.
type erasureReport struct {
	hasResults bool
	total      erasure.Result
	remains    []string
	// copied is nil without --copy.
	copied *erasure.Copy
	// left counts the matches that a query still finds after the erasure.
	left erasure.Matches
	// kept holds, for each request that was kept, the reason and a command that erases it.
	kept []string
	// redacted holds, for each table with placeholders in a filtered field, a count and a command.
	redacted []string
	// opaque holds, for each server with bodies that could not be searched, a line with their number. The numbers are not
	// summed, because servers that share a catalog count the same bodies.
	opaque          []string
	keepsLateEvents bool
	knowsAttributes bool
	// hasUnknownField is true if the filter names an attribute that occurs in no stored exchange.
	hasUnknownField bool
}

func (r *erasureReport) add(target *eraseTarget, server string, result erasure.Result) {
	r.total.Add(result)
	r.knowsAttributes = r.knowsAttributes || result.KnowsAttributes
	for _, place := range result.Remains {
		r.remains = append(r.remains, server+": "+place)
	}
	for _, rows := range result.Redacted {
		r.redacted = append(r.redacted, target.describeRedacted(rows))
	}
	if result.OpaqueBodies > 0 {
		r.opaque = append(r.opaque, server+": "+strutil.Count(result.OpaqueBodies, "body"))
	}
}

func (r *erasureReport) print(out io.Writer) {
	// Do not print "Erased 0 requests" for a misspelled attribute, which would look like success.
	isMisspelled := r.hasUnknownField && !r.knowsAttributes && r.total.Exchanges == 0
	if !isMisspelled {
		fmt.Fprintf(out, "Erased %s from %s.\n", strutil.Count(r.total.Exchanges, "request"), strutil.Count(r.total.Files, "file"))
	}
	if r.total.Scores > 0 {
		fmt.Fprintf(out, "Erased %s, counting each version.\n", strutil.Count(r.total.Scores, "score"))
	}
	r.printRemains(out)
	if len(r.opaque) > 0 {
		fmt.Fprintf(out, "Could not be read as text in full, and were searched only as bytes:\n  %s\n",
			strings.Join(r.opaque, "\n  "))
	}
	if isMisspelled {
		return
	}
	if r.keepsLateEvents {
		fmt.Fprintln(out, lateEventsNote)
	}
	fmt.Fprintln(out, outsideCopiesNote)
}

func (r *erasureReport) printRemains(out io.Writer) {
	if len(r.remains) > 0 {
		fmt.Fprintf(out, "Copies may remain in:\n  %s\n", strings.Join(r.remains, "\n  "))
	}
}

func (r *erasureReport) printAnonymous(out io.Writer) {
	if len(r.total.Anonymous) > 0 {
		fmt.Fprintln(out, "Anonymous requests remain, which do not have the user, session or attribute that you erase by:")
	}
	for _, rows := range r.total.Anonymous {
		fmt.Fprintf(out, "  %s of service %q", strutil.Count(rows.Exchanges, "request"), rows.Service)
		if rows.Namespace != "" {
			fmt.Fprintf(out, " in namespace %q", rows.Namespace)
		}
		if rows.IsAccepted {
			fmt.Fprint(out, " (accepted)")
		}
		fmt.Fprintln(out)
	}
}

// check returns an error with exit status 1 unless the erasure is known to be complete.
func (r *erasureReport) check(request erasure.Request) error {
	exceedsCopy := r.copied != nil && (r.total.Exchanges > r.copied.Exchanges || r.total.Scores > r.copied.Scores)
	if r.total.IsComplete(request) && r.left.Total() == 0 && !exceedsCopy {
		return nil
	}
	errs := []error{tableclient.UnreadableFilesError(r.total.Unreadable)}
	if exceedsCopy {
		errs = append(errs, errors.New("more was erased than copied: "+
			"the copy does not include what arrived after it was written"))
	}
	if r.left.Total() > 0 {
		errs = append(errs, fmt.Errorf("the erasure is incomplete: the filter still matches %s. Erase again, and "+
			"upgrade the table server first if it is older than this command", r.left))
	}
	if len(r.remains) > 0 {
		errs = append(errs, errors.New("the erasure is incomplete: copies may remain in the places listed above"))
	}
	if !r.total.AcceptsKept(request) {
		errs = append(errs, errors.New("the requests above were kept: save their commands, because a second run may not "+
			"list them. --allow-linked accepts linked requests"))
	}
	if len(r.redacted) > 0 {
		errs = append(errs, errors.New("the redacted requests above may match: review them, and erase by id or by text"))
	}
	for _, id := range r.total.MissingKeys {
		errs = append(errs, fmt.Errorf("requests with pseudonyms of the key %[1]s may match: "+
			"erase by user or attribute with --pseudonym-key-file, or accept them with --allow-missing-key %[1]s", id))
	}
	if !r.total.AcceptsAnonymous() {
		errs = append(errs, errors.New(anonymousAdvice))
	}
	if len(r.opaque) > 0 && !request.AllowsOpaqueBodies {
		errs = append(errs, errors.New("bodies that could not be read may still contain the text, as media or token IDs: "+
			"erase their requests with --where, or accept this with --allow-opaque-bodies"))
	}
	return exitstatus.Found(errors.Join(errs...))
}
