/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package plugin renames the commands when the CLI runs as a plugin of kubectl or kn.
package plugin

import (
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// NewRenamer returns a function that prefixes the commands in a string with kubectl or kn, if run as their plugin.
func NewRenamer(root *cobra.Command) func(string) string {
	host, _, isPlugin := strings.Cut(root.DisplayName(), " ")
	if !isPlugin {
		return func(text string) string { return text }
	}

	var names []string
	for _, command := range root.Commands() {
		names = append(names, command.Name())
	}
	// Match an existing "kubectl " or "kn " prefix too, so that cobra's own messages do not get it twice.
	pattern := regexp.MustCompile(`(^|[\s"'(])(?:` + host + ` )?(sidenote (?:` + strings.Join(names, "|") + `))\b`)
	return func(text string) string { return pattern.ReplaceAllString(text, "${1}"+host+" ${2}") }
}

// RenameCommands makes the help and the messages of root name its commands as a plugin of host, kubectl or kn.
func RenameCommands(root *cobra.Command, host string) {
	root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: host + " " + root.Name()}
	rename := NewRenamer(root)
	for _, command := range append(root.Commands(), root) {
		command.Long = rename(command.Long)
		command.Example = rename(command.Example)
		command.Flags().VisitAll(func(flag *pflag.Flag) { flag.Usage = rename(flag.Usage) })
	}
	// Rewrite only stderr. Stdout carries payloads, which must stay unchanged.
	root.SetErr(rewritingWriter{out: root.ErrOrStderr(), rewrite: rename})
}

// rewritingWriter rewrites each write on its own, which is enough because a message is written at once.
type rewritingWriter struct {
	out     io.Writer
	rewrite func(string) string
}

func (w rewritingWriter) Write(text []byte) (int, error) {
	if _, err := io.WriteString(w.out, w.rewrite(string(text))); err != nil {
		return 0, err
	}
	return len(text), nil
}
