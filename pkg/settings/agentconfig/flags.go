/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

const (
	maxPort        = 65535
	maxBufferBytes = 1 << 40
	maxSpoolBytes  = 1 << 50

	// emptySettingsYAML is what Settings.Marshal returns for the zero value.
	emptySettingsYAML = "{}\n"
)

// ErrHelp is the only error that Parse returns if the arguments contain --help or -h.
var ErrHelp = flag.ErrHelp

// settingsFlags holds the values of the three flags that are merged into Config.Settings.
type settingsFlags struct {
	settingsYAML string
	sinkURL      string
	metadata     metadata.Set
}

func newSettingsFlags() *settingsFlags {
	return &settingsFlags{metadata: make(metadata.Set)}
}

// FlagSet returns the agent's flags with their defaults and usage strings, for help texts and generated
// documentation. To parse arguments, use Parse.
func FlagSet() *flag.FlagSet {
	config := Default()
	return config.bindFlags(newSettingsFlags())
}

// Usage writes the agent's help text to w.
func Usage(w io.Writer) {
	fmt.Fprint(w, "Sidenote's sidecar is a proxy that logs the requests and responses of a model server "+
		"as CloudEvents.\n\n")
	flags := FlagSet()
	flags.SetOutput(w)
	flags.PrintDefaults()
}

// bindFlags returns a flag set whose flags read and write the fields of c and settings.
func (c *Config) bindFlags(settings *settingsFlags) *flag.FlagSet {
	flags := flag.NewFlagSet("agent", flag.ContinueOnError)

	flags.StringVar(&settings.sinkURL, "sink", "",
		"The http or https `URL` that receives the events, or \"stdout\" to print them as JSON lines. "+
			"Replaces the sink in --settings, unless that has the same URL.")
	flags.StringVar(&settings.settingsYAML, "settings", "",
		"The logger settings as inline `YAML`, such as the mode, path filters, sampling and delivery options.")
	flags.Func("metadata",
		"An extension attribute to add to every event, as `name=value`. Can be repeated.",
		settings.metadata.AddArgument)
	flags.StringVar(&c.SettingsURL, "settings-url", c.SettingsURL,
		"The `URL` to poll for dynamic settings, which replace --settings. "+
			"A file URL, such as file:///etc/sidenote/settings, replaces only the fields that the file specifies.")
	flags.StringVar(&c.SettingsRoot, "settings-root", c.SettingsRoot,
		"The controller's public root `key`. Settings from an http or https --settings-url are verified with this key.")

	flags.Var(funcValue{set: c.SetTarget, get: func() string { return c.Target.String() }}, "target",
		"The `URL` of the model server. An https URL must have a loopback address. "+
			"With a loopback address, the address that the client used is tried first.")
	flags.BoolVar(&c.Injected, "injected", c.Injected,
		"Set by the control plane for a sidecar behind Knative's queue-proxy. "+
			"A model server that listens only on loopback then remains closed to other pods.")
	flags.StringVar(&c.Listen, "listen", c.Listen,
		"The IP `address` that --port binds to. Empty means all interfaces.")
	flags.Var(boundedInt(&c.Port, maxPort), "port",
		"The `port` that proxies requests to the model server. 0 picks a free port.")
	flags.StringVar(&c.ProbePath, "probe-path", c.ProbePath,
		"The `path` of a readiness probe that passes through --port, such as /ready. "+
			"The probes of the kubelet and of Knative on this path are not logged.")
	flags.StringVar(&c.TLSDir, "tls-dir", c.TLSDir,
		"A `directory` that contains tls.crt and tls.key. If set, --port serves TLS.")
	flags.StringVar(&c.AdminListen, "admin-listen", c.AdminListen,
		"The IP `address` that --admin-port binds to, such as 0.0.0.0. Empty means all interfaces in a Kubernetes pod "+
			"(where KUBERNETES_SERVICE_HOST is set), and 127.0.0.1 elsewhere.")
	flags.Var(boundedInt(&c.AdminPort, maxPort), "admin-port",
		"The `port` that serves /metrics, /healthz, /readyz, /status and /prestop on the address of --admin-listen. "+
			"0 picks a free port.")

	flags.StringVar(&c.TokenDir, "token-dir", c.TokenDir,
		"A `directory` that contains the bearer tokens for the sinks, in files named "+
			strconv.Quote(TokenFile)+" and "+strconv.Quote(DeadLetterTokenFile)+".")
	flags.StringVar(&c.PseudonymKeyFile, "pseudonym-key-file", c.PseudonymKeyFile,
		"The `file` with the key for redact.pseudonyms, of at least 32 bytes. It is read again every ten seconds.")
	flags.Var(boundedInt(&c.BufferBytes, maxBufferBytes), "buffer-bytes",
		"The memory limit for buffered events, in `bytes`. "+
			"0 means about a quarter of the container's memory limit, up to 1 GiB, or 32 MiB if it has no limit.")
	flags.StringVar(&c.SpoolDir, "spool-dir", c.SpoolDir,
		"The `directory` of the spool, to which the sidecar writes events that are still undelivered after two seconds, "+
			"or sooner if memory is low. Empty disables the spool.")
	flags.Var(boundedInt(&c.SpoolBytes, maxSpoolBytes), "spool-bytes",
		"The maximum size of the spool on disk, in `bytes`. 0 means 1 GiB.")

	flags.Var(&c.LogLevel, "log-level", "The log `level`: debug, info, warn or error.")
	return flags
}

// Parse parses command-line arguments of the form --name=value or --name value.
//
// It always returns a usable Config, so that a bad argument cannot take the model down. Each invalid argument produces
// an error, and its flag keeps the default value. The exception is an invalid --settings, which fails closed: events
// are sent without bodies. Errors never include a value that could be a secret.
func Parse(args []string) (Config, []error) {
	config := Default()
	settings := newSettingsFlags()
	flags := config.bindFlags(settings)

	// Parse by hand, because flag.FlagSet.Parse stops at the first error and quotes the value, which may be a secret.
	var errs []error
	for len(args) > 0 {
		name, value, hasValue := strings.Cut(args[0], "=")
		name = strings.TrimLeft(name, "-")
		args = args[1:]
		if name == "help" || name == "h" {
			return config, []error{ErrHelp}
		}

		definition := flags.Lookup(name)
		if definition == nil && strings.Contains(name, "/") {
			// Do not quote the argument: it may be a secret URL that follows a misspelled flag.
			errs = append(errs, errors.New("a URL or a path without a flag: see --help"))
			continue
		}
		if definition == nil {
			errs = append(errs, fmt.Errorf("unknown flag --%s: see --help", name))
			continue
		}
		_, isBool := definition.Value.(interface{ IsBoolFlag() bool })
		if !hasValue && isBool {
			value = "true"
		} else if !hasValue && len(args) > 0 {
			value = args[0]
			args = args[1:]
		}
		if err := definition.Value.Set(value); err != nil {
			errs = append(errs, fmt.Errorf("invalid --%s: %w", name, err))
		}
	}

	errs = append(errs, config.mergeSettingsFlags(settings)...)
	return config, errs
}

// mergeSettingsFlags builds c.Settings from --settings, then overrides it with --sink and --metadata.
func (c *Config) mergeSettingsFlags(flags *settingsFlags) []error {
	var errs []error
	if flags.settingsYAML != "" {
		var document Document
		settings, unknownFields, err := document.decode([]byte(flags.settingsYAML), Settings{})
		if err != nil {
			// The settings are invalid. Turn off payloads, but keep the model's names so that its events can be found,
			// and the ID by which dynamic settings address this Revision.
			settings = Settings{
				TemplateID:       settings.TemplateID,
				Service:          settings.Service,
				InferenceService: settings.InferenceService,
				Namespace:        settings.Namespace,
				Component:        settings.Component,
				Payload:          PayloadNone,
			}
		}
		err = errors.Join(err, settings.DiscardUnusableSinkFields(), c.reportUnknownFields(unknownFields))
		if err != nil {
			errs = append(errs, fmt.Errorf("invalid --settings: %w", err))
		}
		c.Settings, c.UnknownFields = settings, unknownFields
		if !c.HasController() {
			c.longForms = slices.Sorted(maps.Keys(document.Sources))
		}
	}

	if flags.sinkURL != "" && flags.sinkURL != c.Settings.Sink.URL {
		if c.Settings.Sink.CACerts != "" && flags.sinkURL != Stdout {
			errs = append(errs, fixable.Errorf("invalid --settings: sink.caCerts: is ignored, because --sink has another URL").
				WithRemedy("write the same URL in both, or remove --sink"))
		}
		sink := Destination{URL: flags.sinkURL}
		if err := sink.validateURL(); err != nil {
			errs = append(errs, fmt.Errorf("invalid --sink: %w", err))
		} else {
			c.Settings.Sink = sink
		}
	}

	if c.Settings.Metadata == nil && len(flags.metadata) > 0 {
		c.Settings.Metadata = make(map[string]string)
	}
	maps.Copy(c.Settings.Metadata, flags.metadata)
	return errs
}

// maxSettingsArgumentBytes leaves room for escaping below Linux's limit of 128 KiB for one argument, above which the
// sidecar, and so the model's pod, could not start.
const maxSettingsArgumentBytes = 64 << 10

// Args is the inverse of Parse: it returns the arguments for c, omitting flags that have their default value. The
// result is deterministic, so equal configurations produce equal arguments. Rules that are too long for an argument
// give way to a ban on bodies.
func (c Config) Args() []string {
	var args []string
	defaults := FlagSet()
	c.bindFlags(newSettingsFlags()).VisitAll(func(f *flag.Flag) {
		if value := f.Value.String(); value != defaults.Lookup(f.Name).DefValue {
			args = append(args, "--"+f.Name+"="+value)
		}
	})

	for _, name := range slices.Sorted(maps.Keys(c.Settings.Metadata)) {
		args = append(args, "--metadata="+name+"="+c.Settings.Metadata[name])
	}

	withoutMetadata := c.Settings
	withoutMetadata.Metadata = nil
	if c.HasController() && len(withoutMetadata.Marshal()) > maxSettingsArgumentBytes {
		// The sidecar gets its rules from the controller, and sends no bodies until then anyway.
		withoutMetadata.Payload = PayloadNone
		withoutMetadata.Redact = c.Settings.Restrictions().Redact.matchAll()
	}
	if settingsYAML := string(withoutMetadata.Marshal()); settingsYAML != emptySettingsYAML {
		args = append(args, "--settings="+settingsYAML)
	}
	return args
}

// funcValue adapts a setter and a getter to flag.Value.
type funcValue struct {
	set func(value string) error
	get func() string
}

func (v funcValue) Set(value string) error { return v.set(value) }

func (v funcValue) String() string {
	if v.get == nil { // The flag package calls String on the zero value.
		return ""
	}
	return v.get()
}

// boundedInt returns a flag.Value that stores an integer between 0 and maxValue in *target.
func boundedInt[N int | int64](target *N, maxValue int64) flag.Value {
	return funcValue{
		set: func(value string) error {
			n, err := strconv.ParseInt(value, 10, 64)
			if err != nil || n < 0 || n > maxValue {
				return fmt.Errorf("must be an integer between 0 and %d", maxValue)
			}
			*target = N(n)
			return nil
		},
		get: func() string { return strconv.FormatInt(int64(*target), 10) },
	}
}
