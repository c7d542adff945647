/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"fmt"
	"log"
	"time"
)

// noEstimate is the estimate of a step that is too short to need one.
const noEstimate = ""

// runStep calls fn and logs its start and its duration. estimate is the expected duration of the
// first run.
func runStep(title, estimate string, fn func() error) error {
	if estimate == noEstimate {
		log.Print(title)
	} else {
		log.Printf("%s (%s)", title, estimate)
	}

	start := time.Now()
	if err := fn(); err != nil {
		return fmt.Errorf("%s: %w", title, err)
	}
	log.Printf("%s: done in %s", title, time.Since(start).Round(time.Second))
	return nil
}
