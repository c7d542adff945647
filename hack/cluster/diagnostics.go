/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
)

// diagnose prints what a person would look up first when the cluster doesn't
// become ready: the pods, the warnings, and the last words of the node, of the
// kubelet, and of each daemon that has ended.
func diagnose(ctx context.Context, s settings) {
	for _, what := range [][]string{{"pods"}, {"events", "--field-selector=type=Warning", "--sort-by=.lastTimestamp"}} {
		list, err := newKubectl(s.layout).run(ctx, slices.Concat([]string{"get", "--all-namespaces", "--request-timeout=5s"}, what)...)
		if err == nil {
			fmt.Fprintf(os.Stderr, "%s:\n%s\n", what[0], lastLines(list))
		}
	}
	show := func(name string) string {
		text, _ := os.ReadFile(s.log(name)) // Who never started has none.
		fmt.Fprintf(os.Stderr, "%s ends with\n%s\n", s.log(name), lastLines(string(text)))
		return string(text)
	}
	ended := show("node")
	for _, d := range daemons(s) {
		if d.name == "kubelet" || strings.Contains(ended, s.log(d.name)) {
			show(d.name)
		}
	}
}
