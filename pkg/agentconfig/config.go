/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package agentconfig is the contract between the control plane and the agent: the arguments of an agent's
// container, and the document that reaches running agents. The control plane writes both, the agent reads
// them. The package is pure.
package agentconfig

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap/zapcore"

	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// Defaults.
const (
	DefaultPort            = 9081
	DefaultAdminPort       = 9082
	DefaultMaxPayloadBytes = 700 << 10

	// TokenFile and DeadLetterTokenFile are the tokens for the sinks, in TokenDir.
	TokenFile           = "sink"
	DeadLetterTokenFile = "dead-letter-sink"
)

// Config is what the arguments of one agent say. Default has the defaults.
type Config struct {
	// Target is the model: an http URL without a path, or an https URL on the loopback.
	Target *url.URL
	// Listen is the address of Port. Only queue-proxy dials it, on the loopback.
	Listen string
	// Port serves the model, AdminPort the agent's own pages. 0 is any free port.
	Port, AdminPort int

	// TLSDir has the files tls.crt and tls.key, with which Port serves TLS. They may change. Empty: it serves none.
	TLSDir string

	// Settings hold until the first answer from SettingsURL.
	Settings Settings
	// SettingsURL is where the agent asks for the document of its Knative Service. It ends in the namespace and the
	// name of that, or in the namespace and a slash if Kubernetes has yet to generate the name. Or it is a file, such as
	// file:///etc/sidenote/settings. Empty: Settings hold for good.
	SettingsURL string
	// TokenDir is where the tokens for the sinks are mounted. Empty: none are sent.
	TokenDir string

	// CACertsFile has more certificates in PEM that are trusted for the sink. It may be absent. Only
	// KServe sets it.
	CACertsFile string

	// BufferBytes bounds the memory for events. 0 is a part of what the container may have.
	BufferBytes int64
	// SpoolDir is where events wait for the sink when the memory is short. Empty: nowhere.
	SpoolDir   string
	SpoolBytes int64

	LogLevel zapcore.Level
}

// Default returns the configuration of an agent without arguments.
func Default() Config {
	target := &url.URL{Scheme: "http", Host: "127.0.0.1:8080"}
	return Config{Target: target, Listen: "127.0.0.1", Port: DefaultPort, AdminPort: DefaultAdminPort}
}

// argument is one argument, as a flag.Value.
type argument struct {
	read  func(text string) error
	write func() string
}

func (a argument) Set(text string) error { return a.read(text) }
func (a argument) String() string {
	if a.write == nil { // The package flag asks the zero value.
		return ""
	}
	return a.write()
}

// typed are the arguments that say the Settings together.
type typed struct {
	settings, sink string
	metadata       metadata.Set
}

// flags returns all arguments, as flags that write into the Config and into typed.
func (c *Config) flags(typed *typed) *flag.FlagSet {
	flags := flag.NewFlagSet("agent", flag.ContinueOnError)
	flags.StringVar(&typed.sink, "sink", "", "where events go: an http or https `URL`, or stdout for a line of JSON each")
	flags.StringVar(&typed.settings, "settings", "", "everything else about the events, in `YAML`")
	flags.Func("metadata", "an attribute of every event, as `name=value`; may be repeated", typed.metadata.AddArgument)
	flags.Var(argument{c.SetTarget, func() string { return c.Target.String() }}, "target", "the model's `URL`")
	flags.StringVar(&c.Listen, "listen", c.Listen, "`address` of --port")
	flags.Var(number(&c.Port, 0, 65535), "port", "`port` that serves the model; 0 is any free one")
	flags.StringVar(&c.TLSDir, "tls-dir", c.TLSDir, "`directory` with tls.crt and tls.key, with which --port serves TLS")
	flags.Var(number(&c.AdminPort, 0, 65535), "admin-port", "`port` of /metrics, /healthz, /readyz and /status; 0 is any free one")
	flags.StringVar(&c.SettingsURL, "settings-url", c.SettingsURL, "`URL` of settings that replace --settings and may change, such as file:///etc/sidenote/settings")
	flags.StringVar(&c.TokenDir, "token-dir", c.TokenDir, "`directory` with the tokens "+TokenFile+" and "+DeadLetterTokenFile)
	flags.Var(number(&c.BufferBytes, 0, 1<<40), "buffer-bytes", "`bytes` of memory for events; 0 is a quarter of the container's limit, and at most 1 GiB")
	flags.StringVar(&c.SpoolDir, "spool-dir", c.SpoolDir, "`directory` in which events wait when the memory is short")
	flags.Var(number(&c.SpoolBytes, 0, 1<<50), "spool-bytes", "`bytes` that they take there at most")
	flags.Var(&c.LogLevel, "log-level", "`level` of the log: debug, info, warn or error")
	return flags
}

// SetTarget sets the URL of the model, without its path.
func (c *Config) SetTarget(text string) error {
	target, err := url.Parse(text)
	if err != nil || target.Host == "" || target.Scheme != "http" && (target.Scheme != "https" || !net.ParseIP(target.Hostname()).IsLoopback()) {
		return errors.New("write the model's address, such as http://127.0.0.1:8080; an https address must be on the loopback")
	}
	c.Target = &url.URL{Scheme: target.Scheme, Host: target.Host}
	return nil
}

func number[N int | int64](at *N, least, most int64) argument {
	return argument{
		read: func(text string) error {
			n, err := strconv.ParseInt(text, 10, 64)
			if err != nil || n < least || n > most {
				return fmt.Errorf("write a number from %d to %d", least, most)
			}
			*at = N(n)
			return nil
		},
		write: func() string { return strconv.FormatInt(int64(*at), 10) },
	}
}

// ErrHelp is among the problems where the arguments ask for help.
var ErrHelp = flag.ErrHelp

// Parse reads arguments, each as --name=value or --name value. It always returns a Config that an agent can
// run with: an invalid argument is a problem, and its default holds. Invalid settings hold no default: no
// bodies are sent then. No problem quotes what may be a secret.
func Parse(arguments []string) (Config, []error) {
	config := Default()
	typed := typed{metadata: make(metadata.Set)}
	var problems []error
	flags := config.flags(&typed)
	for len(arguments) > 0 {
		name, value, given := strings.Cut(arguments[0], "=")
		name = strings.TrimLeft(name, "-")
		arguments = arguments[1:]
		if name == "help" || name == "h" {
			return config, []error{ErrHelp}
		}
		known := flags.Lookup(name)
		if known == nil {
			problems = append(problems, fmt.Errorf("argument --%s: there is no such argument, see --help", name))
			continue
		}
		if !given && len(arguments) > 0 {
			value, arguments = arguments[0], arguments[1:]
		}
		if err := known.Value.Set(value); err != nil {
			problems = append(problems, fmt.Errorf("argument --%s: %w", name, err))
		}
	}
	return config, append(problems, config.setSettings(typed)...)
}

// setSettings joins what three arguments say. What a person types wins.
func (c *Config) setSettings(typed typed) (problems []error) {
	if typed.settings != "" {
		settings, err := ParseSettings([]byte(typed.settings))
		if err != nil {
			settings = Settings{Payload: PayloadNone}
			problems = append(problems, fmt.Errorf("argument --settings: %w", err))
		}
		c.Settings = settings
	}
	if typed.sink != "" {
		destination := Destination{URL: typed.sink}
		if err := destination.validate("--sink"); err != nil {
			problems = append(problems, fmt.Errorf("argument %w", err))
		} else {
			c.Settings.Sink = destination
		}
	}
	if c.Settings.Metadata == nil && len(typed.metadata) > 0 {
		c.Settings.Metadata = make(map[string]string)
	}
	maps.Copy(c.Settings.Metadata, typed.metadata)
	return problems
}

// Args returns the arguments that Parse reads as this configuration, without those that have their default.
// Equal configurations give equal arguments.
func (c Config) Args() []string {
	var arguments []string
	standard := new(Default()).flags(new(typed))
	c.flags(new(typed)).VisitAll(func(f *flag.Flag) {
		if value := f.Value.String(); value != standard.Lookup(f.Name).Value.String() {
			arguments = append(arguments, "--"+f.Name+"="+value)
		}
	})
	for _, name := range slices.Sorted(maps.Keys(c.Settings.Metadata)) {
		arguments = append(arguments, "--metadata="+name+"="+c.Settings.Metadata[name])
	}
	rest := c.Settings
	rest.Metadata = nil
	if document := string(rest.Marshal()); document != "{}\n" {
		arguments = append(arguments, "--settings="+document)
	}
	return arguments
}

// Usage writes the help text.
func Usage(w io.Writer) {
	fmt.Fprint(w, "The Sidenote agent sends every request and response of a model as a CloudEvent.\n\n")
	flags := new(Default()).flags(new(typed))
	flags.SetOutput(w)
	flags.PrintDefaults()
}

// SettingsFor returns the settings for a pod of a Revision: those of the document, or without one those of
// the arguments. A document that leaves out where events go and which model it is leaves both to the arguments,
// and one for every Revision also the metadata. Every field whose zero value isn't its default has a value.
func (c Config) SettingsFor(revision string, document *Settings) Settings {
	settings := c.Settings
	if document != nil {
		settings = *document
		if of := settings.Revision; of != "" && of != revision || of == "" && settings.Metadata == nil {
			settings.Metadata = c.Settings.Metadata
		}
		if settings.Sink.URL == "" {
			settings.Sink = c.Settings.Sink
		}
	}
	settings.Service = cmp.Or(settings.Service, c.Settings.Service, "sidenote-agent")
	settings.InferenceService = cmp.Or(settings.InferenceService, c.Settings.InferenceService)
	settings.Namespace = cmp.Or(settings.Namespace, c.Settings.Namespace)
	settings.Component = cmp.Or(settings.Component, c.Settings.Component)
	settings.Payload = cmp.Or(settings.Payload, PayloadAll)
	settings.MaxPayloadBytes = cmp.Or(settings.MaxPayloadBytes, DefaultMaxPayloadBytes)
	settings.Off = settings.Off || settings.Sink.URL == ""
	return settings
}
