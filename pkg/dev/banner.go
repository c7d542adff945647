/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/dev/samplemodel"
	"github.com/sidenote-dev/sidenote/pkg/table/page"
)

// patience is the time between two looks for a model server.
const patience = 500 * time.Millisecond

// notes is where everything goes that isn't an event.
func (s *screen) notes() io.Writer {
	if s.JSON {
		return s.Stderr
	}
	return s.Stdout
}

// greet says where the page is, and what the files mean.
func (s *screen) greet(address string) {
	var text strings.Builder
	fmt.Fprintf(&text, "Questions and answers appear on this page: %s\n", address)
	if at, err := url.Parse(address); err == nil && at.Port() != strconv.Itoa(page.DefaultPort) {
		fmt.Fprintf(&text, "To find, replay or erase them, add --from http://%s\n", at.Host)
	}
	for _, t := range s.plan.triggers {
		to := "shows on the screen what it gets"
		if address, err := url.Parse(postable(t.Subscriber)); err == nil && address.Host != "" {
			to = "posts to " + address.Redacted()
		}
		fmt.Fprintf(&text, "Trigger %s %s\n", t.Name, to)
		if !s.plan.feeds(t.Namespace, t.Broker) {
			fmt.Fprintf(&text, "  but no model here sends to its Broker %s in the namespace %s\n", t.Broker, t.Namespace)
		}
	}
	for _, m := range s.plan.models {
		for _, note := range m.Notes {
			fmt.Fprintf(&text, "Events of %s go without an attribute: %s\n", m.Name, note)
		}
	}
	if len(s.plan.unused) > 0 {
		fmt.Fprintf(&text, "Not used without a cluster: %s\n", strings.Join(s.plan.unused, ", "))
	}
	_, _ = io.WriteString(s.notes(), text.String())
}

// introduce waits for the model server and says how to call the agent in front of it.
func (s *screen) introduce(ctx context.Context, m model) {
	about := server{name: "the sample model", path: "/v1/models/" + m.Name + ":predict", body: samplemodel.Request}
	if !m.sample {
		if !s.await(ctx, m) {
			return
		}
		about = recognize(ctx, m.target)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "\n%s: %s", m.Name, about.name)
	if !m.sample {
		fmt.Fprintf(&text, " at %s", m.target)
	}
	fmt.Fprintf(&text, "\n  Call this address instead: %s\n", m.address)
	switch {
	case about.path != "":
		// The server chose the path, and a shell will read it.
		path := odd.ReplaceAllStringFunc(about.path, func(r string) string { return strings.ReplaceAll(fmt.Sprintf(" % X", r), " ", "%") })
		fmt.Fprintf(&text, "  %s\n", curl(m.address+path, about.body))
	case about.grpc:
		fmt.Fprintf(&text, "  grpcurl -plaintext %s list\n", strings.TrimPrefix(m.address, "http://"))
	}
	for _, variable := range about.environment {
		fmt.Fprintf(&text, "  %s%s=%s\n", export(), variable[0], m.address+variable[1])
	}
	if ctx.Err() == nil {
		_, _ = io.WriteString(s.notes(), text.String())
	}
}

// await waits until a model server answers, and says so if that takes a while. It
// reports whether ctx is still not done.
func (s *screen) await(ctx context.Context, m model) bool {
	for tries := 0; !answers(ctx, m.target); tries++ {
		if tries == 1 {
			fmt.Fprintf(s.notes(), "\nNothing answers at %s yet. Does the model server run, and is this its port? Waiting for it.\n", m.target)
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(patience):
		}
	}
	return true
}

func (p *plan) feeds(namespace, name string) bool {
	for _, m := range p.models {
		if m.broker == "/"+namespace+"/"+name {
			return true
		}
	}
	return false
}

// odd matches what a path has only in percent-encoding.
var odd = regexp.MustCompile(`[^A-Za-z0-9/:._~-]`)

// curl returns a command that posts a body, for the shell of this system.
func curl(address, body string) string {
	quote := "'"
	if runtime.GOOS == "windows" {
		quote, body = `"`, strings.ReplaceAll(body, `"`, `\"`)
	} else {
		body = strings.ReplaceAll(body, "'", `'\''`)
	}
	return "curl " + address + " -H " + quote + "Content-Type: application/json" + quote + " -d " + quote + body + quote
}

func export() string {
	if runtime.GOOS == "windows" {
		return "set "
	}
	return "export "
}
