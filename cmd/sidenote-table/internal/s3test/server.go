/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package s3test runs an S3 server in memory for tests.
package s3test

import (
	"io"
	"iter"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

const (
	// BucketName is the only bucket of a Server.
	BucketName = "exchanges"
	// Region is the AWS region of the test server's bucket.
	Region = "eu-central-1"
	// RetainUntil is when the object lock ends, as Sidenote prints it.
	RetainUntil = "2027-01-20 12:00:00 UTC"
)

// Server is an S3 server with one bucket.
type Server struct {
	Backend  *s3mem.Backend
	Endpoint string

	// Down makes the server refuse all requests.
	Down atomic.Bool
	// Locked protects all versions by an object lock until RetainUntil, and LegalHold adds a legal hold to that.
	Locked    atomic.Bool
	LegalHold atomic.Bool
	// HidesVersions makes the server refuse to list versions.
	HidesVersions atomic.Bool
	// LacksVersions makes the server answer a listing of versions with 501 Not Implemented, as the Garage store does.
	LacksVersions atomic.Bool
	// OnRequest, if set, is called before each request is served, also concurrently.
	OnRequest atomic.Pointer[func()]
	// Intercept, if set, gets each request first, and reports whether it has answered it.
	Intercept atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]
	// Requests counts all requests.
	Requests atomic.Int64
	// Connections counts the accepted connections.
	Connections atomic.Int64
	// AccessKey, if set, is the only access key ID that the server accepts.
	AccessKey atomic.Pointer[string]

	t testing.TB
}

// Start starts a server that stops when the test ends. It sets the environment variables that keep the AWS SDK from
// looking for credentials elsewhere.
func Start(t testing.TB) *Server {
	t.Helper()
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CA_BUNDLE", "") // The SDK would parse it again for each client.
	t.Setenv("AWS_RESPONSE_CHECKSUM_VALIDATION", "when_required")

	s := &Server{Backend: s3mem.New(), t: t}
	if err := s.Backend.CreateBucket(BucketName); err != nil {
		t.Fatal(err)
	}
	handler := gofakes3.New(s.Backend).Server()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.Requests.Add(1)
		if onRequest := s.OnRequest.Load(); onRequest != nil {
			(*onRequest)()
		}
		if intercept := s.Intercept.Load(); intercept != nil && (*intercept)(w, r) {
			return
		}
		key := s.AccessKey.Load()
		switch {
		case s.Down.Load():
			// Simulate the outage with a 403, because the SDK would retry a broken connection.
			refuse(w, http.StatusForbidden, "AllAccessDisabled", "The server is down.")
		case key != nil && !strings.Contains(r.Header.Get("Authorization"), "Credential="+*key+"/"):
			refuse(w, http.StatusBadRequest, "ExpiredToken", "The credentials have expired.")
		case s.HidesVersions.Load() && r.URL.Query().Has("versions"):
			deny(w, "Access Denied")
		case s.LacksVersions.Load() && r.URL.Query().Has("versions"):
			refuse(w, http.StatusNotImplemented, "NotImplemented", "Unimplemented action: ListObjectVersions")
		case s.Locked.Load() && r.URL.Query().Has("versionId"):
			s.serveLockedVersion(w, r)
		default:
			handler.ServeHTTP(w, r)
		}
	}))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			s.Connections.Add(1)
		}
	}
	server.Start()
	t.Cleanup(server.Close)
	s.Endpoint = server.URL
	return s
}

// URL returns the bucket's URL for gocloud.dev/blob.
func (s *Server) URL() string {
	return "s3://" + BucketName + "?region=" + Region + "&use_path_style=true&endpoint=" + s.Endpoint
}

// AwaitParallel holds the next count requests until all of them have arrived, or the test has ended.
func (s *Server) AwaitParallel(count int64) {
	var arrived atomic.Int64
	allArrived := make(chan struct{})
	s.OnRequest.Store(new(func() {
		if arrived.Add(1) == count {
			close(allArrived)
		}
		select {
		case <-allArrived:
		case <-s.t.Context().Done():
		}
	}))
}

// EnableVersioning makes the bucket keep noncurrent versions.
func (s *Server) EnableVersioning() {
	s.t.Helper()
	configuration := gofakes3.VersioningConfiguration{Status: gofakes3.VersioningEnabled}
	if err := s.Backend.SetVersioningConfiguration(BucketName, configuration); err != nil {
		s.t.Fatal(err)
	}
}

// CountVersions counts the versions and delete markers of the keys that contain part.
func (s *Server) CountVersions(part string) int {
	s.t.Helper()
	list, err := s.Backend.ListBucketVersions(BucketName, nil, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	count := 0
	for _, item := range list.Versions {
		var key string
		switch item := item.(type) {
		case *gofakes3.Version:
			key = item.Key
		case *gofakes3.DeleteMarker:
			key = item.Key
		}
		if strings.Contains(key, part) {
			count++
		}
	}
	return count
}

// Versions yields the key and content of every object version. It skips versions that are purged meanwhile.
func (s *Server) Versions() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		list, err := s.Backend.ListBucketVersions(BucketName, nil, nil)
		if err != nil {
			s.t.Fatal(err)
		}
		for _, item := range list.Versions {
			version, hasContent := item.(*gofakes3.Version)
			if !hasContent {
				continue
			}
			object, err := s.Backend.GetObjectVersion(BucketName, version.Key, version.VersionID, nil)
			if isPurged(err) {
				continue
			}
			if err != nil {
				s.t.Fatal(err)
			}
			content, err := io.ReadAll(object.Contents)
			if err != nil {
				s.t.Fatal(err)
			}
			if !yield(version.Key, content) {
				return
			}
		}
	}
}

// Objects returns the current content of the keys that contain part.
func (s *Server) Objects(part string) map[string][]byte {
	s.t.Helper()
	list, err := s.Backend.ListBucket(BucketName, &gofakes3.Prefix{}, gofakes3.ListBucketPage{})
	if err != nil {
		s.t.Fatal(err)
	}
	objects := map[string][]byte{}
	for _, entry := range list.Contents {
		if !strings.Contains(entry.Key, part) {
			continue
		}
		object, err := s.Backend.GetObject(BucketName, entry.Key, nil)
		if err != nil {
			s.t.Fatal(err)
		}
		if objects[entry.Key], err = io.ReadAll(object.Contents); err != nil {
			s.t.Fatal(err)
		}
	}
	return objects
}

func (s *Server) serveLockedVersion(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodHead {
		deny(w, "Access Denied because object protected by object lock.")
		return
	}
	w.Header().Set("X-Amz-Object-Lock-Mode", "COMPLIANCE")
	w.Header().Set("X-Amz-Object-Lock-Retain-Until-Date", "2027-01-20T12:00:00Z")
	if s.LegalHold.Load() {
		w.Header().Set("X-Amz-Object-Lock-Legal-Hold", "ON")
	}
}

func isPurged(err error) bool {
	return gofakes3.HasErrorCode(err, gofakes3.ErrNoSuchVersion) || gofakes3.HasErrorCode(err, gofakes3.ErrNoSuchKey)
}

func deny(w http.ResponseWriter, message string) {
	refuse(w, http.StatusForbidden, "AccessDenied", message)
}

func refuse(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	_, _ = io.WriteString(w, "<Error><Code>"+code+"</Code><Message>"+message+"</Message></Error>")
}
