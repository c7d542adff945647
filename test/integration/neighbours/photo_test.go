//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"bytes"
	"crypto/rand"
	"image"
	"image/jpeg"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestChatWithPhoto has real clients send a photo in the second of five turns. They resend it in each later turn.
func TestChatWithPhoto(t *testing.T) {
	python := requireInstalled(t, "agents/bin/python")
	sidenoteBinary, isIsolated := os.LookupEnv(isolatedBinaryEnv)
	if !isIsolated {
		rerunWithoutNetwork(t, buildBinary(t, "sidenote"))
		return
	}

	agentBinary := buildBinary(t, "agent")
	photoPath := writePhoto(t)
	model := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"id":"chatcmpl-`+rand.Text()+`","object":"chat.completion","created":1,`+
			`"model":"support","choices":[{"index":0,"finish_reason":"stop",`+
			`"message":{"role":"assistant","content":"Unplug the kettle."}}]}`)
	}))

	for _, client := range []string{"pydantic-ai", "langchain"} {
		t.Run(client, func(t *testing.T) {
			run := func(program string, args ...string) {
				t.Helper()
				if output, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput(); err != nil {
					t.Fatalf("%s: %v: %s", args[0], err, output)
				}
			}
			tableDir := t.TempDir()
			dev := startDev(t, sidenoteBinary, model.URL, "--save", tableDir)
			// The agent of "sidenote dev" has a higher maxPayloadBytes than a sidecar.
			port := freePort(t)
			startProcess(t, agentBinary, "--target="+model.URL, "--sink="+dev.brokerURL, "--port="+port, "--admin-port=0")
			agentURL := "http://127.0.0.1:" + port
			getWithRetry(t, agentURL+"/health")
			run(python, "photo_chat.py", client, agentURL+"/v1", "user-41", photoPath)

			conversations := make(map[string]bool)
			for _, row := range dev.waitForRows(t, 5, "--where", "user_id=user-41") {
				conversations[row.ConversationID] = true
			}
			if len(conversations) != 1 || conversations[""] {
				t.Errorf("got the conversations %v, want one", conversations)
			}
			dev.waitForRows(t, 4, "--where", "request_omitted=media")
			dev.waitForRows(t, 1, "replace")

			dev.process.stop() // This flushes the rows.
			if len(filesWithText(t, tableDir, "kettle")) == 0 {
				t.Fatal("no file has the text before the erasure")
			}
			dev = startDev(t, sidenoteBinary, model.URL, "--save", tableDir)
			run(sidenoteBinary, "erase", "user_id=user-41", "--yes", "--allow-anonymous=all", "--from", dev.uiURL)
			if files := filesWithText(t, tableDir, "kettle"); len(files) > 0 {
				t.Errorf("%q still have the text", files)
			}
		})
	}
}

// writePhoto returns the path of a JPEG of noise. It has a few megabytes, like a photo from a phone.
func writePhoto(t *testing.T) string {
	t.Helper()
	noise := image.NewGray(image.Rect(0, 0, 3000, 2000))
	_, _ = rand.Read(noise.Pix)
	var photo bytes.Buffer
	if err := jpeg.Encode(&photo, noise, nil); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "photo.jpg")
	if err := os.WriteFile(path, photo.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
