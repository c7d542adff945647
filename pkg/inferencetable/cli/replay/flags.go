/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/net/http/httpguts"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/filterflag"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/outputflag"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

const (
	// recordedValue is the value of --rate or --concurrency that reproduces the timing of the original requests.
	recordedValue = "recorded"
	// maxRecordedConcurrency bounds the requests in flight unless --concurrency is a number.
	maxRecordedConcurrency = 64
)

// replayFlags are the flags of replay as they were given.
type replayFlags struct {
	filterFlags     filterflag.Flags
	from            tableclient.Flags
	limit           int
	includesResent  bool
	allowsSameModel bool
	allowedPaths    []string

	targetURL       string
	targetModel     string
	targetHeaders   []string
	baselineURL     string
	baselineHeaders []string

	rate        string
	concurrency string
	timeout     time.Duration
	maxWait     time.Duration

	tolerance         string
	absoluteTolerance float64
	ignoredFields     []string
	maxChanged        string
	maxFailed         string

	saveDir string
	output  outputflag.Format
}

// replayConfig is the validated flags, with the values that were parsed from them.
type replayConfig struct {
	*replayFlags
	filter  table.Filter
	options replay.Options
	limits  replayLimits
}

func (f *replayFlags) addTo(command *cobra.Command, cluster tableclient.Cluster) {
	f.filterFlags.AddTo(command)
	f.from.AddTo(command, cluster)

	flags := command.Flags()
	flags.BoolVar(&f.includesResent, "include-resent", false, filterflag.IncludeResentUsage)
	flags.IntVar(&f.limit, "limit", 0,
		"maximum `number` of requests to replay, oldest first. By default all are replayed")
	flags.BoolVar(&f.allowsSameModel, "to-same-model", false,
		"allow --to to be the model that served the recorded requests. By default such requests are skipped, "+
			"unless --as-model specifies another model")
	flags.StringArrayVar(&f.allowedPaths, "path", nil,
		"also replay the POST requests to this exact `path`, such as /predict. Can be repeated. "+
			"By default only the inference paths of known APIs are replayed")

	flags.StringVar(&f.targetURL, "to", "",
		"base `URL` of the new model, to which the recorded path is appended. Required")
	flags.StringVar(&f.targetModel, "as-model", "",
		"model `name` to put in the path and body of each request. By default the recorded name is used")
	flags.StringArrayVar(&f.targetHeaders, "header", nil,
		"`header` for the requests to the new model, such as 'Authorization: Bearer TOKEN'. Can be repeated. "+
			"The original headers are not recorded")
	flags.StringVar(&f.baselineURL, "baseline", "",
		"base `URL` of the LLM that served the logged requests. Requests are also sent there to measure its "+
			"sampling noise, and changes only count if a sign test shows that they exceed it")
	flags.StringArrayVar(&f.baselineHeaders, "baseline-header", nil,
		"`header` for the requests to --baseline, as 'NAME: VALUE'. Can be repeated")

	flags.StringVar(&f.rate, "rate", "",
		"`rate` in requests per second, or \"recorded\" for the original timing. By default only --concurrency limits it")
	flags.StringVar(&f.concurrency, "concurrency", recordedValue, fmt.Sprintf(
		"maximum `number` of requests in flight. \"recorded\" allows up to %d. Unless --rate is set, it also "+
			"keeps the original overlap of requests, so that latency is comparable", maxRecordedConcurrency))
	flags.DurationVar(&f.timeout, "timeout", replay.DefaultTimeout,
		"timeout for each request, such as 30s, including its retries (see --max-wait)")
	flags.DurationVar(&f.maxWait, "max-wait", replay.DefaultMaxRetryWait,
		"how long a request may wait in total to be sent again, if the model answers 429, or 503 with Retry-After. "+
			"After that it is treated as failed. With 0, no request is sent again")

	flags.StringVar(&f.tolerance, "tolerance", "0.01%",
		"relative difference up to which floating-point results are treated as equal, as a `percentage` or a fraction. "+
			"For embeddings it is the cosine distance, and at least 0.1%")
	flags.Float64Var(&f.absoluteTolerance, "absolute-tolerance", replay.DefaultAbsoluteTolerance,
		"absolute `difference` up to which floating-point results are treated as equal. Whole numbers have no tolerance")
	flags.StringSliceVar(&f.ignoredFields, "ignore", nil,
		"comma-separated JSON `fields` of the responses to exclude from the comparison, such as request.id,request.time")
	flags.StringVar(&f.maxChanged, "max-changed", "0%",
		"fail if more than this `percentage` of the compared outputs changed")
	flags.StringVar(&f.maxFailed, "max-failed", "0%",
		"fail if more than this `percentage` of the requests failed and had not failed before")

	flags.StringVar(&f.saveDir, "save", "",
		"`directory` in which to save the new requests as "+resultFileName+", with the table's columns and each outcome")
	f.output.AddTo(command, "the report is printed as JSON")
}

func (f *replayFlags) parse(command *cobra.Command, args []string) (*replayConfig, error) {
	if err := f.validate(); err != nil {
		return nil, err
	}
	config := &replayConfig{
		replayFlags: f,
		options: replay.Options{
			Target:       replay.Endpoint{Model: f.targetModel},
			Comparer:     replay.Comparer{AbsoluteTolerance: f.absoluteTolerance, IgnoredFields: f.ignoredFields},
			Timeout:      f.timeout,
			MaxRetryWait: cmp.Or(f.maxWait, -1),
		},
		limits: replayLimits{
			requiresComparison: command.Flags().Changed("max-changed"),
			hasMaxFailed:       command.Flags().Changed("max-failed"),
		},
	}

	var err error
	if config.filter, err = f.filterFlags.ParseSearch(args); err != nil {
		return nil, err
	}
	if err := f.parseEndpoints(config); err != nil {
		return nil, err
	}
	if config.options.Rate, config.options.KeepTiming, err = parseRate(f.rate); err != nil {
		return nil, err
	}
	if config.options.Concurrency, err = parseConcurrency(f.concurrency); err != nil {
		return nil, err
	}
	config.options.KeepConcurrency = f.concurrency == recordedValue && f.rate == ""
	if config.options.Comparer.Tolerance, err = parseShare("--tolerance", f.tolerance); err != nil {
		return nil, err
	}
	if config.limits.maxChanged, err = parseShare("--max-changed", f.maxChanged); err != nil {
		return nil, err
	}
	if config.limits.maxFailed, err = parseShare("--max-failed", f.maxFailed); err != nil {
		return nil, err
	}
	return config, nil
}

func (f *replayFlags) validate() error {
	for _, path := range f.allowedPaths {
		if !strings.HasPrefix(path, "/") || strings.Contains(path, "?") {
			return fmt.Errorf("invalid --path %q: must be a path without a query, such as /predict", path)
		}
	}
	switch {
	case f.targetURL == "":
		return errors.New("--to is required: set it to the base URL of the new model, such as http://new-model")
	case f.timeout <= 0:
		return fmt.Errorf("invalid --timeout %v: must be a positive duration, such as 30s", f.timeout)
	case f.absoluteTolerance < 0 || math.IsNaN(f.absoluteTolerance) || math.IsInf(f.absoluteTolerance, 0):
		return fmt.Errorf("invalid --absolute-tolerance %v: must be a number such as 0.001, or 0", f.absoluteTolerance)
	case f.maxWait < 0:
		return fmt.Errorf("invalid --max-wait %v: must be a duration such as 30s, or 0", f.maxWait)
	case f.limit < 0:
		return fmt.Errorf("invalid --limit %d: must be a positive number, or 0 for all", f.limit)
	default:
		return nil
	}
}

func (f *replayFlags) parseEndpoints(config *replayConfig) (err error) {
	target := &config.options.Target
	if target.URL, err = parseModelURL("--to", f.targetURL, "--header"); err != nil {
		return err
	}
	if target.Header, err = parseHeaders("--header", f.targetHeaders); err != nil {
		return err
	}
	baseline := &config.options.Baseline
	if baseline.URL, err = parseModelURL("--baseline", f.baselineURL, "--baseline-header"); err != nil {
		return err
	}
	baseline.Header, err = parseHeaders("--baseline-header", f.baselineHeaders)
	return err
}

// parseModelURL parses the base URL in a flag's value, or returns nil if the value is empty. An error advises the user
// to pass credentials with the flag named credentialsOption.
func parseModelURL(flag, value, credentialsOption string) (*url.URL, error) {
	if value == "" {
		return nil, nil
	}
	parsed, err := egress.ParseBaseURL(value)
	if err != nil {
		return nil, fmt.Errorf("invalid %s: %w. Pass credentials with %s", flag, err, credentialsOption)
	}
	return parsed, nil
}

// parseHeaders reads lines of the form NAME: VALUE. The error does not quote them, because they hold credentials.
func parseHeaders(flag string, lines []string) (http.Header, error) {
	header := make(http.Header)
	for _, line := range lines {
		name, value, hasValue := strings.Cut(line, ":")
		value = strings.TrimSpace(value)
		if !hasValue || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, fmt.Errorf("invalid %s: must be 'NAME: VALUE'", flag)
		}
		header.Set(name, value)
	}
	return header, nil
}

func parseRate(value string) (perSecond float64, isRecorded bool, err error) {
	if value == "" || value == recordedValue {
		return 0, value == recordedValue, nil
	}
	perSecond, err = strconv.ParseFloat(value, 64)
	if err != nil || math.IsNaN(perSecond) || perSecond <= 0 {
		return 0, false, fmt.Errorf(
			"invalid --rate %q: must be a positive number of requests per second, or recorded", value)
	}
	return perSecond, false, nil
}

func parseConcurrency(value string) (int, error) {
	if value == recordedValue {
		return maxRecordedConcurrency, nil
	}
	concurrency, err := strconv.Atoi(value)
	if err != nil || concurrency < 1 {
		return 0, fmt.Errorf("invalid --concurrency %q: must be a number that is at least 1, or recorded", value)
	}
	return concurrency, nil
}

// parseShare reads a share such as 1% or 0.01.
func parseShare(flag, value string) (float64, error) {
	number, isPercent := strings.CutSuffix(value, "%")
	share, err := strconv.ParseFloat(number, 64)
	if isPercent {
		share /= 100
	}
	if err != nil || math.IsNaN(share) || share < 0 || share > 1 {
		return 0, fmt.Errorf("invalid %s %q: must be a percentage such as 1%%, or a fraction from 0 to 1", flag, value)
	}
	return share, nil
}
