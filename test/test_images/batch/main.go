/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Batch sends many chat completions at once to test/test_images/model, each on its own connection, and asks the model
// to hold them. Once all have ended, it prints how many have failed. It does not retry.
package main

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// chatRequest has 5 KB, which is about the median prompt in Azure's trace of conversations.
var chatRequest = `{"messages": [{"role": "user", "content": "` + strings.Repeat("word ", 1000) + `"}]}`

func main() {
	url := flag.String("url", "", "the `URL` of the chat completions")
	requests := flag.Int("requests", 1, "the `number` of requests")
	flag.Parse()

	client := &http.Client{Timeout: 5 * time.Minute}
	errs := make(chan error, *requests)
	var wg sync.WaitGroup
	for range *requests {
		wg.Go(func() {
			if err := send(client, *url); err != nil {
				errs <- err
			}
		})
	}
	wg.Wait()

	fmt.Print(len(errs))
	if len(errs) > 0 {
		fmt.Printf(" (the first: %v)", <-errs)
	}
}

func send(client *http.Client, url string) error {
	request, err := http.NewRequest(http.MethodPost, url, strings.NewReader(chatRequest)) //nolint:noctx // See Timeout.
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("X-Model-Hold", "true")

	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("got status %s", response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
