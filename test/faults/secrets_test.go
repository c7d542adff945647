//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// TestSecretsStaySecret: what a client, an owner and a cluster gave in confidence is nowhere in what the agent
// says or writes, not even when things go wrong. Bodies, paths and metadata are in events only, and the sink's
// token is in no more than the header that it belongs in.
func TestSecretsStaySecret(t *testing.T) {
	inRounds(t, func(t *testing.T, choose *rand.Rand) {
		canary := func(where string) string { return fmt.Sprintf("canary%s%x", where, choose.Uint64()) }
		secrets := make(map[string]string)
		for _, where := range []string{"Authorization", "Cookie", "Proxy-Authorization", "X-Api-Key", "query", "token", "header"} {
			secrets[where] = canary(strings.ToLower(strings.ReplaceAll(where, "-", "")))
		}
		path, body, owner := canary("path"), canary("body"), canary("metadata")

		certificate, authority := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
		tokens, spooled := t.TempDir(), t.TempDir()
		token := "e30." + base64.RawURLEncoding.EncodeToString([]byte(`{"aud":["the-sink"]}`)) + "." + secrets["token"]
		if err := os.WriteFile(filepath.Join(tokens, agentconfig.TokenFile), []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
		letters := newSink(t)
		r := newRig(t, overTLS(certificate, authority), deadLettersTo(letters), withSpool(spooled), with("--token-dir="+tokens, "--metadata=team="+owner))
		r.sink.heed()
		letters.heed()
		ask := func(contentType string) {
			outgoing, err := http.NewRequestWithContext(context.Background(), http.MethodPost,
				r.URL+"/v1/"+path+"?key="+secrets["query"], strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			outgoing.Header = http.Header{
				"Authorization": {"Bearer " + secrets["Authorization"]}, "Proxy-Authorization": {"Basic " + secrets["Proxy-Authorization"]},
				"Cookie": {"session=" + secrets["Cookie"]}, "X-Api-Key": {secrets["X-Api-Key"]},
				"Content-Type": {contentType}, "Traceparent": {secrets["header"]}, requestIDHeader: {"no id: " + secrets["header"]},
			}
			if responded, err := r.http1.RoundTrip(outgoing); err == nil {
				_, _ = io.Copy(io.Discard, responded.Body)
				responded.Body.Close()
			}
		}
		// The sink takes events, wants another token, refuses them, and is gone.
		ask("text/plain")
		agenttest.Eventually(t, "an event of a request with secrets arrives", func() bool { return strings.Contains(r.sink.all(), body) })
		statuses := []int{202, 401, 400, 503}
		r.sink.responds(func() int { return statuses[choose.IntN(len(statuses))] })
		for range 10 {
			ask("text/plain")
		}
		r.sink.responds(func() int { return 400 })
		ask("text/plain")
		agenttest.Eventually(t, "a dead letter arrives", func() bool { return strings.Contains(letters.all(), body) })
		if !strings.Contains(r.sink.all(), "Authorization:[Bearer "+token+"]") {
			t.Error("the sink got no token, so none could leak")
		}
		r.network.become(resetting)
		ask("text/plain")
		r.spooled()
		files := filesIn(t, spooled)
		// The model goes on after its response.
		r.Model.Close()
		r.Model = agenttest.ServeAt(t, r.Model.Address, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			connection, _, err := w.(http.Hijacker).Hijack()
			if err == nil {
				_, _ = io.WriteString(connection, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"+body)
				connection.Close()
			}
		}))
		ask("text/plain")
		// A request that is none, and one that the model doesn't respond to.
		raw := r.Dial()
		fmt.Fprintf(raw, "POST /%s HTTP/9.9\r\n%s\x00: %s\r\n\r\n", path, secrets["header"], secrets["Cookie"])
		_, _ = io.Copy(io.Discard, raw)
		raw.Close()
		r.Model.Close()
		ask("text/" + secrets["header"] + `; "` + secrets["header"])
		pages := map[string]string{"status": r.AdminBody("/status"), "metrics": r.AdminBody("/metrics")}
		r.network.become(healthy)
		r.sink.responds(func() int { return 202 })
		r.Signal(syscall.SIGTERM)
		r.Wait()
		pages["log"] = r.Logs.String()

		keepsSecrets(t, append(slices.Collect(maps.Values(secrets)), path, body, owner, sinkSays), pages)
		// A media type is the client's to choose, and an attribute of the event.
		delete(secrets, "header")
		keepsSecrets(t, slices.Collect(maps.Values(secrets)), map[string]string{
			"spool":        files,
			"events":       strings.ReplaceAll(r.sink.all(), "Authorization:[Bearer "+token+"]", ""),
			"dead letters": letters.all(),
		})
		if !strings.Contains(pages["log"], "agent ends") || !strings.Contains(pages["metrics"], "sent") || !strings.Contains(files, body) {
			t.Error("the log, the metrics or the spool are empty, so nothing could leak")
		}
		if strings.Contains(pages["log"], "a panic") {
			t.Error("the agent panicked")
		}
	})
}

// overTLS has the sink behind a certificate.
func overTLS(certificate *tls.Certificate, authority string) option {
	return func(o *options) { o.certificate, o.authority = certificate, authority }
}

// keepsSecrets looks for canaries in any of the forms that a header, a URL or a document may have them in.
func keepsSecrets(t *testing.T, canaries []string, texts map[string]string) {
	t.Helper()
	for where, text := range texts {
		for _, canary := range canaries {
			for _, form := range formsOf(canary) {
				if at := strings.Index(text, form); at >= 0 {
					t.Errorf("a canary is in the %s: %q", where, text[max(0, at-80):at+len(form)])
				}
			}
		}
	}
}

// formsOf returns a secret as it is, in hexadecimal digits, and in base64, where up to two bytes may precede
// it: then its first and last bytes share characters with others.
func formsOf(secret string) []string {
	forms := []string{secret, hex.EncodeToString([]byte(secret))}
	for before := range 3 {
		encoded := base64.RawStdEncoding.EncodeToString(append(make([]byte, before), secret...))
		forms = append(forms, encoded[[]int{0, 2, 3}[before]:len(encoded)-1])
	}
	return forms
}

func filesIn(t *testing.T, directory string) string {
	t.Helper()
	entries, err := os.ReadDir(directory)
	if err != nil {
		t.Fatal("reading the spool:", err)
	}
	var all strings.Builder
	for _, entry := range entries {
		content, err := os.ReadFile(filepath.Join(directory, entry.Name()))
		if err != nil {
			t.Fatal("reading the spool:", err)
		}
		fmt.Fprintf(&all, "%s\n%s\n", entry.Name(), content)
	}
	return all.String()
}
