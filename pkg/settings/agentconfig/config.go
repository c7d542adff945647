/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package agentconfig is the contract between the control plane and the agent. It defines the command-line arguments
// of the agent container (Config) and the dynamic settings that a running agent polls (Settings). The control plane
// writes both and the agent reads them. Only this package knows their encoding (Document), and what the sidecars of
// earlier releases need in it (skew.go). The package does no I/O.
package agentconfig

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"strings"

	"go.uber.org/zap/zapcore"
)

const (
	// DefaultPort is the default of Config.Port.
	DefaultPort = 9081
	// DefaultAdminPort is the default of Config.AdminPort.
	DefaultAdminPort = 9082
	// MaxLargeBodyBytes is the size up to which a body is sent whole if nobody has set Settings.MaxPayloadBytes.
	MaxLargeBodyBytes = 8 << 20
	// FallbackPayloadBytes is the size to which it is shortened if that fails. It fits into Kafka's 1 MiB.
	FallbackPayloadBytes = 700 << 10

	// TokenFile is the name of the file in Config.TokenDir that contains the token for the sink.
	TokenFile = "sink"
	// DeadLetterTokenFile is the name of the file in Config.TokenDir that contains the token for the dead letter sink.
	DeadLetterTokenFile = "dead-letter-sink"

	// defaultEventSource is the default of Settings.Service.
	defaultEventSource = "sidenote-agent"
)

// Config is the static configuration of an agent, parsed from its command-line arguments. Start from Default rather
// than from the zero value.
type Config struct {
	// Target is the URL of the model server, without a path. An https URL must have a loopback IP address as its host.
	// A loopback address stands for the agent's own pod: a request goes to the IP address at which it arrived, and to
	// loopback if nothing listens there.
	Target *url.URL
	// NextHop, if set, is the URL of a proxy in the agent's container that forwards to Target: KServe's agent, where it
	// batches requests or pulls models. Requests go there instead. Only KServe's arguments set this field.
	NextHop *url.URL
	// DialOnlyTarget sends every request to Target itself. Only KServe's arguments and "sidenote dev" set this field.
	DialOnlyTarget bool
	// Injected says that the control plane has added the agent to a Knative Service, behind queue-proxy. A model server
	// that listens only on loopback then remains closed to other pods.
	Injected bool
	// Listen is the IP address that Port binds to. The default is the loopback address. Empty means all
	// interfaces.
	Listen string
	// Port is the port that proxies requests to the model server. 0 picks a free port.
	Port int
	// ListenEarly opens Port before the model server is up. Connections then wait in the listen backlog instead of
	// being refused. Only KServe's arguments set this field.
	ListenEarly bool
	// AdminListen is the IP address that AdminPort binds to. If it is empty, AdminHost chooses one.
	AdminListen string
	// AdminPort is the port of the health, metrics and status endpoints. 0 picks a free port.
	AdminPort int
	// ProbePath is the path of a readiness probe that passes through Port, with its query if it has one. Such probes
	// are not logged. It starts with a slash, or is empty.
	ProbePath string

	// TLSDir is a directory with the files tls.crt and tls.key, which may be rotated while the agent runs. If it is
	// set, Port serves TLS.
	TLSDir string

	// Settings are the initial settings. They apply until the first successful poll of SettingsURL.
	Settings Settings
	// UnknownFields describes the fields of --settings that this release does not know.
	UnknownFields []string
	// longForms names the attributes that --settings has under sources, if a file can replace that field.
	longForms []string
	// SettingsURL is the URL that the agent polls for the dynamic settings of its Knative Service. It ends in
	// "<namespace>/<name>", or in "<namespace>/" if Kubernetes has not generated the name yet. It can also be a file
	// URL, such as file:///etc/sidenote/settings. If it is empty, Settings never change. The password of an http URL is
	// the key with which the agent proves its namespace to the controller, so the URL must not be logged.
	SettingsURL string
	// SettingsRoot is an Ed25519 public key in base64. Settings from an http or https SettingsURL apply only if they
	// are signed under this key, so none apply if it is empty.
	SettingsRoot string
	// TokenDir is the directory in which the tokens for the sinks are mounted. If it is empty, no tokens are sent.
	TokenDir string
	// PseudonymKeyFile is the path of the key for Redact.Pseudonyms. The file may appear or change while the agent runs.
	PseudonymKeyFile string

	// CACertsFile is the path of a PEM file with additional CA certificates to trust for the sink. The file does not
	// have to exist. Only KServe's arguments set this field.
	CACertsFile string

	// BufferBytes limits the memory used for events. 0 derives the limit from the container's memory limit.
	BufferBytes int64
	// SpoolDir is the directory to which undelivered events are written. Empty disables the spool.
	SpoolDir string
	// SpoolBytes limits the size of the spool on disk. 0 means 1 GiB.
	SpoolBytes int64

	// LogLevel is the minimum level of the agent's own log messages.
	LogLevel zapcore.Level
}

// Default returns the configuration of an agent that is started without arguments.
func Default() Config {
	return Config{
		Target:    &url.URL{Scheme: "http", Host: "127.0.0.1:8080"},
		Listen:    "127.0.0.1",
		Port:      DefaultPort,
		AdminPort: DefaultAdminPort,
	}
}

// AdminHost returns the IP address that AdminPort binds to, or an empty string for all interfaces. In a pod, the
// kubelet and Prometheus connect to the pod's IP address. Anywhere else, the port stays private by default.
func (c *Config) AdminHost(inPod bool) string {
	if c.AdminListen != "" || inPod {
		return c.AdminListen
	}
	return "127.0.0.1"
}

// ListensOnLoopback reports whether only the containers of the agent's own pod can reach Port.
func (c *Config) ListensOnLoopback() bool {
	return c.Listen == "localhost" || net.ParseIP(c.Listen).IsLoopback()
}

// HasController reports whether the control plane writes the settings. Otherwise a person or KServe does.
func (c *Config) HasController() bool {
	return c.SettingsURL != "" && !strings.HasPrefix(c.SettingsURL, "file:")
}

// reportUnknownFields returns an error that names the unknown fields and their effect, or nil if there are none.
func (c *Config) reportUnknownFields(fields []string) error {
	if len(fields) == 0 {
		return nil
	}
	effect := "bodies are omitted until that is corrected"
	if c.HasController() {
		effect = "the controller may be newer than this sidecar"
	}
	return errors.New(strings.Join(fields, "; ") + "; " + effect)
}

// SetTarget validates the URL of the model server and sets Target to its scheme and host.
func (c *Config) SetTarget(rawURL string) error {
	target, err := url.Parse(rawURL)
	if err != nil || !isValidTarget(target) {
		return errors.New("URL must use http, such as http://127.0.0.1:8080, or https with a loopback address")
	}
	c.Target = &url.URL{Scheme: target.Scheme, Host: target.Host}
	return nil
}

func isValidTarget(target *url.URL) bool {
	switch target.Scheme {
	case "http":
		return target.Host != ""
	case "https":
		// Allow https only on loopback, because the agent does not verify the model server's certificate.
		return net.ParseIP(target.Hostname()).IsLoopback()
	default:
		return false
	}
}

// SettingsFor returns the effective settings, with defaults applied to Service, Payload and MaxPayloadBytes.
// Off is set if there is no sink.
//
// If dynamic is nil, the settings from the arguments are used. Otherwise dynamic replaces them. With a
// controller, the following fall back to the arguments:
//
//   - Sink, Service, InferenceService, Namespace and Component, if dynamic does not set them;
//   - Metadata, if dynamic has none for this Revision: see Settings.Older.
//
// If the arguments are hand-written, an unknown field turns off payloads, because it may be a misspelled
// "payload: None". If a controller writes them, it changes nothing, because the controller may be newer than the sidecar.
func (c Config) SettingsFor(dynamic *Settings) Settings {
	settings := c.Settings
	if dynamic != nil {
		settings = *dynamic
	}
	if dynamic != nil && c.HasController() {
		settings.Metadata = dynamic.metadataFor(c.Settings)
		settings.Older = nil
		if settings.Sink.URL == "" {
			settings.Sink = c.Settings.Sink
		}
		settings.Service = cmp.Or(settings.Service, c.Settings.Service)
		settings.InferenceService = cmp.Or(settings.InferenceService, c.Settings.InferenceService)
		settings.Namespace = cmp.Or(settings.Namespace, c.Settings.Namespace)
		settings.Component = cmp.Or(settings.Component, c.Settings.Component)
	}

	if len(c.UnknownFields) > 0 && !c.HasController() {
		settings.Payload = PayloadNone
	}

	settings.ProbePath = c.ProbePath
	settings.Redact = settings.Restrictions().Redact // Resolves aliases. An earlier sidecar's spool then has another digest.
	settings.Service = cmp.Or(settings.Service, defaultEventSource)
	settings.Payload = cmp.Or(settings.Payload, PayloadAll)
	if settings.MaxPayloadBytes == 0 {
		settings.MaxPayloadBytes, settings.AllowsLargeBodies = FallbackPayloadBytes, true
	}
	if settings.Sink.URL == "" {
		settings.Off = true
	}
	return settings
}

// metadataFor returns the metadata of an agent whose arguments have the settings initial.
func (s Settings) metadataFor(initial Settings) map[string]string {
	switch {
	case s.Older == nil && s.Metadata == nil:
		return initial.Metadata
	case s.Older == nil || s.TemplateID == initial.TemplateID:
		return s.Metadata
	}
	if last, isRecorded := s.Older.Metadata[initial.TemplateID]; isRecorded {
		return last
	}
	return withShared(s.FilterMetadata(initial.Metadata, s.Older.Attributes), s.Older.Shared)
}
