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

// stage runs work under a title, and logs its beginning and its end. The hint says
// how long the work takes the first time; "" where it is short.
func stage(title, hint string, work func() error) error {
	if hint == "" {
		log.Print(title)
	} else {
		log.Printf("%s (%s)", title, hint)
	}
	began := time.Now()
	if err := work(); err != nil {
		return fmt.Errorf("%s: %w", title, err)
	}
	log.Printf("%s: done in %s", title, time.Since(began).Round(time.Second))
	return nil
}
