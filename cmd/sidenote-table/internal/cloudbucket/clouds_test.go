/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"gocloud.dev/blob/azureblob"
	_ "gocloud.dev/blob/gcsblob" // gs://

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// These tests script what the providers document, but their emulators lack. make stores runs the emulators.

const (
	amazon, google, azure = "s3", "gs", "azblob"

	key = "requests/" + name
)

// openScripted opens a bucket of a cloud whose every request goes to handler.
func openScripted(t *testing.T, cloud string, handler http.HandlerFunc) objstore.Storage {
	s3test.Start(t) // It keeps the AWS SDK from looking for credentials.
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	host := server.Listener.Addr().String()
	t.Setenv("STORAGE_EMULATOR_HOST", host)
	t.Setenv("AZURE_STORAGE_ACCOUNT", "account")
	t.Setenv("AZURE_STORAGE_KEY", "a2V5")
	return openBucket(t, cloud+"://b"+map[string]string{
		amazon: "?region=eu-central-1&use_path_style=true&endpoint=" + server.URL,
		azure:  "?protocol=http&localemu=true&domain=" + host,
	}[cloud])
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.Header().Set("X-Ms-Error-Code", code)
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

// serveContent answers a download of generation 7 of an object that consists of "content".
func serveContent(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("X-Goog-Generation", "7")
	http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader("content"))
}

func azureListing(blobs ...string) string {
	return "<EnumerationResults><Blobs><Blob>" + strings.Join(blobs, "</Blob><Blob>") +
		"</Blob></Blobs><NextMarker/></EnumerationResults>"
}

func TestInterruptedDownloadIsRepeated(t *testing.T) {
	cloudbucket.ShortenFirstAttempt(t)
	faults := map[string]http.HandlerFunc{
		"stalled": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"broken": func(w http.ResponseWriter, r *http.Request) {
			whole := httptest.NewRecorder()
			serveContent(whole, r)
			for header, values := range whole.Header() {
				w.Header()[header] = values
			}
			w.WriteHeader(whole.Code)
			_, _ = io.WriteString(w, "con")
		},
	}
	for _, cloud := range []string{amazon, google, azure} {
		for kind, fault := range faults {
			t.Run(cloud+" "+kind, func(t *testing.T) {
				var isFaultDue atomic.Bool
				bucket := openScripted(t, cloud, func(w http.ResponseWriter, r *http.Request) {
					switch {
					case isFaultDue.Swap(false):
						fault(w, r)
					case r.Header.Get("X-Ms-Range") != "":
						r.Header.Set("Range", r.Header.Get("X-Ms-Range"))
						fallthrough
					default:
						serveContent(w, r)
					}
				})

				isFaultDue.Store(true)
				content := make([]byte, 7)
				err := bucket.(objstore.Remote).Download(t.Context(), objstore.Object{Name: name, Size: 7}, 0, content)
				if string(content) != "content" || err != nil {
					t.Errorf("a file: got %q, %v, want the content", content, err)
				}
				isFaultDue.Store(true)
				if content, err := bucket.Journal().Get(t.Context(), "entry"); string(content) != "content" || err != nil {
					t.Errorf("the journal: got %q, %v, want the content", content, err)
				}
			})
		}
	}
}

func TestRefusalsOfOneObjectDifferFromRefusedCredentials(t *testing.T) {
	for _, test := range []struct {
		cloud, code string
		status      int
		// wantReason is empty if the whole storage counts as unavailable.
		wantReason string
	}{
		{amazon, "InvalidObjectState", 403, "archived"},
		{amazon, "KMS.DisabledException", 400, "encryption key"},
		{amazon, "AccessDenied", 403, ""},
		{amazon, "ExpiredToken", 400, ""},
		{google, "CloudKmsDisabledKey", 400, "encryption key"},
		{google, "AccessDenied", 403, ""},
		{azure, "BlobArchived", 409, "archived"},
		{azure, "KeyVaultEncryptionKeyNotFound", 403, "encryption key"},
		{azure, "AuthenticationFailed", 403, ""},
	} {
		t.Run(test.cloud+" "+test.code, func(t *testing.T) {
			bucket := openScripted(t, test.cloud, func(w http.ResponseWriter, _ *http.Request) {
				refuse(w, test.status, test.code)
			})
			object := objstore.Object{Name: name, Size: 7}
			err := bucket.(objstore.Remote).Download(t.Context(), object, 0, make([]byte, 7))
			isOutage := errors.Is(err, table.ErrUnavailable)
			if err == nil || isOutage != (test.wantReason == "") || !strings.Contains(err.Error(), test.wantReason) {
				t.Errorf("got error %v, want the reason %q", err, test.wantReason)
			}
			if err := bucket.Delete(t.Context(), object); !errors.Is(err, table.ErrUnavailable) {
				t.Errorf("got error %v for a refused deletion, want ErrUnavailable", err)
			}
		})
	}
}

type unresolvedHost struct{}

func (unresolvedHost) Do(*http.Request) (*http.Response, error) {
	return nil, &net.DNSError{Err: "no such host", Name: "account.invalid", IsNotFound: true}
}

func TestUnresolvedHostDeletesNothing(t *testing.T) {
	var options container.ClientOptions
	options.Transport = unresolvedHost{}
	options.Retry = policy.RetryOptions{MaxRetries: -1}
	client, err := container.NewClientWithNoCredential("https://account.invalid/b", &options)
	must(t, err)
	opened, err := azureblob.OpenBucket(t.Context(), client, nil)
	must(t, err)
	bucket := cloudbucket.New(opened, &url.URL{Host: "b"})

	for _, err := range []error{bucket.Delete(t.Context(), objstore.Object{Name: name}), bucket.DeleteCurrent(t.Context(), name)} {
		if !errors.Is(err, table.ErrUnavailable) {
			t.Errorf("got error %v, want ErrUnavailable", err)
		}
	}
}

func TestDirectoriesOfDataLakeAreNotInTheJournal(t *testing.T) {
	const entry = "<Name>_journal/%s</Name><Properties><Last-Modified>Mon, 21 Dec 2026 00:00:00 GMT</Last-Modified>" +
		"<Content-Length>%d</Content-Length></Properties>"
	bucket := openScripted(t, azure, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, azureListing(fmt.Sprintf(entry, "tombstones", 0), fmt.Sprintf(entry, "tombstones/a.json", 2)))
	})
	objects, err := bucket.Journal().List(t.Context(), "")
	if err != nil || len(objects) != 1 || objects[0].Name != "tombstones/a.json" {
		t.Errorf("got %v, %v, want only tombstones/a.json", objects, err)
	}
}

// A change of the storage class moves the listed time, but not the Last-Modified header of a download.
func TestGoogleFileInAColderClassIsReadable(t *testing.T) {
	generation := 7
	bucket := openScripted(t, google, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !strings.HasSuffix(r.URL.Path, "/o"):
			serveContent(w, r)
		case strings.HasPrefix(key, r.URL.Query().Get("prefix")):
			fmt.Fprintf(w, `{"items": [{"name": %q, "size": "7", "generation": "%d", "updated": "2026-12-21T00:00:00Z"}]}`,
				key, generation)
		default:
			fmt.Fprint(w, "{}")
		}
	})
	for _, want := range []error{nil, table.ErrNotFound} {
		object := objstoretest.MustFind(t, bucket, name)
		if err := bucket.(objstore.Remote).Download(t.Context(), object, 0, make([]byte, 7)); !errors.Is(err, want) {
			t.Errorf("generation %d: got error %v, want %v", generation, err, want)
		}
		generation--
	}
}

func TestGoogleRepeatsAThrottledWrite(t *testing.T) {
	var requests atomic.Int64
	bucket := openScripted(t, google, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusTooManyRequests)
		}
		fmt.Fprint(w, "{}")
	})
	must(t, bucket.Journal().Put(t.Context(), "entry", []byte("content")))
}

func TestOldCopiesOnGoogleAndAzure(t *testing.T) {
	const (
		googleCurrent = `{"name": "` + key + `", "generation": "3"}`
		googleOld     = `{"name": "` + key + `", "generation": "2", "timeDeleted": "2026-12-21T00:00:00Z"}`
		googleSoft    = `{"name": "` + key + `", "generation": "1", "hardDeleteTime": "2026-12-%dT00:00:00Z"}`
		googleError   = `{"error": {"code": %d, "message": %q}}`
		azureName     = "<Name>" + key + "</Name>"
		azureCurrent  = azureName + "<VersionId>v3</VersionId><IsCurrentVersion>true</IsCurrentVersion>"
	)
	items := func(objects ...string) string { return `{"items": [` + strings.Join(objects, ",") + `]}` }
	softDeleteOff := fmt.Sprintf(googleError, 400, "Soft delete policy is required to list soft-deleted versions")

	for title, test := range map[string]struct {
		cloud string
		// softListing answers Google's second listing. It has the status softStatus, unless that is 0.
		listing, softListing string
		softStatus           int
		wantRemains          []string
		// wantDeleted holds the parameter with which PurgeVersions names each copy that it deletes.
		wantDeleted []string
	}{
		"Google without copies": {cloud: google, listing: items(googleCurrent), softListing: "{}"},
		"Google without soft delete": {
			cloud: google, listing: items(googleCurrent), softListing: softDeleteOff, softStatus: 400,
		},
		"Google with copies": {
			cloud: google, listing: items(googleOld, googleCurrent),
			softListing: items(fmt.Sprintf(googleSoft, 28), fmt.Sprintf(googleSoft, 27)),
			wantRemains: []string{
				"1 noncurrent versions may contain it, such as one of " + key + ": delete them",
				"2 soft-deleted copies may contain it, such as one of " + key +
					": soft delete keeps them until 2026-12-28 00:00:00 UTC",
			},
			wantDeleted: []string{"generation=2"},
		},
		"Google refuses a listing": {
			cloud: google, listing: items(googleCurrent), softListing: fmt.Sprintf(googleError, 403, "No."), softStatus: 403,
			wantRemains: []string{"cannot list soft-deleted copies: 403 No."},
		},
		"Azure without copies": {cloud: azure, listing: azureListing(azureCurrent, azureName)},
		"Azure with copies": {
			cloud: azure,
			listing: azureListing(azureCurrent, azureName+"<VersionId>v2</VersionId>", azureName+"<Snapshot>s1</Snapshot>",
				azureName+"<Deleted>true</Deleted><Properties><RemainingRetentionDays>6</RemainingRetentionDays></Properties>"),
			wantRemains: []string{"1 noncurrent versions may", "1 snapshots may", "1 soft-deleted copies may"},
			wantDeleted: []string{"versionid=v2", "snapshot=s1"},
		},
	} {
		t.Run(title, func(t *testing.T) {
			var mu sync.Mutex
			var deleted []string
			bucket := openScripted(t, test.cloud, func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				switch {
				case r.Method == http.MethodDelete:
					deleted = append(deleted, r.URL.RawQuery)
					w.WriteHeader(http.StatusAccepted)
				case r.URL.Query().Get("softDeleted") == "true":
					w.WriteHeader(max(test.softStatus, http.StatusOK))
					fmt.Fprint(w, test.softListing)
				default:
					fmt.Fprint(w, test.listing)
				}
			})
			versioned := bucket.(objstore.Versioned)

			remains := errors.Join(versioned.FinishPurge(t.Context(), func(other string) bool { return other == name })...)
			isMissing := func(want string) bool { return !strings.Contains(fmt.Sprint(remains), want) }
			if (remains == nil) != (test.wantRemains == nil) || slices.ContainsFunc(test.wantRemains, isMissing) {
				t.Errorf("got the remains %v, want %q", remains, test.wantRemains)
			}
			others := errors.Join(versioned.FinishPurge(t.Context(), func(string) bool { return false })...)
			if others != nil && test.softStatus == 0 {
				t.Errorf("got the remains %v for files that cannot match", others)
			}

			must(t, bucket.PurgeVersions(t.Context(), name))
			if !slices.EqualFunc(deleted, test.wantDeleted, strings.Contains) {
				t.Errorf("got deletions with %q, want %q", deleted, test.wantDeleted)
			}
		})
	}
}

func TestThrottledListingOnAzureGoesOnAtItsPage(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		listing := azureListing("<Name>" + key + "</Name><Snapshot>s1</Snapshot>")
		switch {
		case requests.Add(1) == 2:
			refuse(w, http.StatusServiceUnavailable, "ServerBusy")
		case r.URL.Query().Get("marker") == "":
			fmt.Fprint(w, strings.Replace(listing, "<NextMarker/>", "<NextMarker>second</NextMarker>", 1))
		default:
			fmt.Fprint(w, listing)
		}
	}))
	defer server.Close()
	var options container.ClientOptions
	options.Retry = policy.RetryOptions{MaxRetries: -1}
	client, err := container.NewClientWithNoCredential(server.URL+"/b", &options)
	must(t, err)
	opened, err := azureblob.OpenBucket(t.Context(), client, nil)
	must(t, err)

	ctx := objstore.NewRequestLimit(1).Attach(t.Context())
	err = cloudbucket.New(opened, &url.URL{Host: "b"}).CheckCopies(ctx, "", func(string, bool) bool { return true })
	if got := fmt.Sprint(err); !strings.HasPrefix(got, "2 snapshots") || strings.Contains(got, "ServerBusy") {
		t.Errorf("got %s, want only the snapshots of both pages", got)
	}
}
