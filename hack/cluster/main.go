/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command cluster stands apart from Sidenote: it builds Kubernetes with Knative from
// source, for Linux machines where no Docker runs. Elsewhere use kind. It needs root, a
// few Debian packages and Go modules. Everything runs in namespaces of its own and
// below the folder .cluster of the checkout.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
)

const usage = `Usage: go -C hack/cluster run . COMMAND

  up              bring the cluster up, unless it is
  up --kserve     the same, with KServe on top of Knative
  build           build Kubernetes' programs and start nothing; needs no root
  down            end it and drop its state; what was built stays
  down --purge    and remove the folder .cluster too
  env             print what a shell has to know: eval "$(go -C hack/cluster run . env)"
`

func main() {
	if err := run(strings.Join(os.Args[1:], " ")); err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

func run(arguments string) error {
	if err := keepDescriptors(); err != nil {
		return err
	}
	checkout, err := findCheckout()
	if err != nil {
		return err
	}
	s, err := newSettings(checkout)
	if err != nil {
		return err
	}
	if arguments == "node" {
		return runNode(s)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	switch arguments {
	case "up":
		return locked(s.layout, func() error { return upAndSay(ctx, s, knative) })
	case "up --kserve":
		return locked(s.layout, func() error { return upAndSay(ctx, s, knative, kserve) })
	case "build":
		return locked(s.layout, func() error { return kubernetes.run(ctx, s.layout) })
	case "down":
		return locked(s.layout, func() error { return down(ctx, s) })
	case "down --purge":
		return locked(s.layout, func() error {
			if err := down(ctx, s); err != nil {
				return err
			}
			return os.RemoveAll(s.Root)
		})
	case "env":
		if _, err := nodeProcess(s.layout); err != nil {
			return fmt.Errorf("%w: make up starts it", err)
		}
		fmt.Print(exports(s, os.Getenv("PATH")))
		return nil
	default:
		fmt.Fprint(os.Stderr, usage)
		return errors.New("no such command: " + strconv.Quote(arguments))
	}
}

// findCheckout returns the real path of the checkout. go -C hack/cluster starts this
// program two folders below it.
func findCheckout() (string, error) {
	folder, err := syscall.Getwd() // Unlike os.Getwd, it names no symbolic link.
	if err != nil {
		return "", err
	}
	checkout, found := strings.CutSuffix(folder, "/hack/cluster")
	if !found {
		return "", errors.New("run this by go -C hack/cluster, in the checkout of Sidenote")
	}
	return checkout, nil
}

// upAndSay brings the cluster up and prints how to use it.
func upAndSay(ctx context.Context, s settings, platforms ...platform) error {
	err := up(ctx, s, platforms...)
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted; another up goes on from here")
	case err != nil:
		return err
	}
	fmt.Printf("\nThe cluster is up. To use it from this shell:\n\n%s\nor: eval \"$(go -C hack/cluster run . env)\"\n", exports(s, ""))
	return nil
}

func locked(l layout, work func() error) error {
	release, err := lockCluster(l, func() {
		fmt.Fprintln(os.Stderr, "waiting for another up or down of this checkout to end")
	})
	if err != nil {
		return err
	}
	defer release()
	return work()
}
