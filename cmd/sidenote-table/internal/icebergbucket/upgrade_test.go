//go:build upgrade

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/test/upgrade"
)

func TestUpgradeOfBucket(t *testing.T) {
	upgrade.Table{IsKilled: true, NewRemote: func(t *testing.T) []string {
		return []string{"--bucket", s3test.Start(t).URL() + "&prefix=table/"}
	}}.Test(t)
}

func TestUpgradeOfCatalog(t *testing.T) {
	upgrade.Table{IsKilled: true, NewRemote: func(t *testing.T) []string {
		w := newWarehouse(t)
		rest := httptest.NewServer(w.restHandler())
		t.Cleanup(rest.Close)
		return []string{"--bucket", w.s3.URL() + "&prefix=table/", "--catalog", rest.URL}
	}}.Test(t)
}

// restRequest has the members of all requests that Sidenote sends to a catalog.
type restRequest struct {
	Namespace    []string
	Name         string
	Schema       *iceberg.Schema
	Spec         *iceberg.PartitionSpec `json:"partition-spec"`
	Properties   iceberg.Properties
	Requirements icebergtable.Requirements
	Updates      icebergtable.Updates
}

type restResponse = map[string]any

// restHandler offers the catalog to other processes, with Iceberg's REST API.
func (w *warehouse) restHandler() http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, serve func(*http.Request, restRequest) (restResponse, error)) {
		mux.HandleFunc(pattern, func(writer http.ResponseWriter, r *http.Request) {
			var request restRequest
			if r.Method == http.MethodPost {
				if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
					w.t.Errorf("decode a request for %s: %v", r.URL, err)
					return
				}
			}
			response, err := serve(r, request)
			if err != nil {
				status, kind := classify(err)
				writer.WriteHeader(status)
				response = restResponse{"error": restResponse{"code": status, "type": kind, "message": err.Error()}}
			}
			_ = json.NewEncoder(writer).Encode(response) // The client may have been killed.
		})
	}
	load := func(r *http.Request, name string) (restResponse, error) {
		loaded, err := w.Catalog.LoadTable(r.Context(), []string{r.PathValue("namespace"), name})
		if err != nil {
			return nil, err
		}
		return restResponse{
			"metadata": loaded.Metadata(), "metadata-location": loaded.MetadataLocation(), "config": w.s3Properties("id"),
		}, nil
	}

	const tables = " /v1/namespaces/{namespace}/tables"
	handle("GET /v1/config", func(*http.Request, restRequest) (restResponse, error) {
		return restResponse{"defaults": restResponse{}, "overrides": restResponse{}}, nil
	})
	handle("POST /v1/namespaces", func(r *http.Request, request restRequest) (restResponse, error) {
		return restResponse{"namespace": request.Namespace}, w.Catalog.CreateNamespace(r.Context(), request.Namespace, nil)
	})
	handle("GET"+tables, func(r *http.Request, _ restRequest) (restResponse, error) {
		identifiers := []restResponse{}
		for id, err := range w.Catalog.ListTables(r.Context(), []string{r.PathValue("namespace")}) {
			if err != nil {
				return nil, err
			}
			identifiers = append(identifiers, restResponse{"namespace": id[:1], "name": id[1]})
		}
		return restResponse{"identifiers": identifiers}, nil
	})
	handle("POST"+tables, func(r *http.Request, request restRequest) (restResponse, error) {
		_, err := w.Catalog.CreateTable(r.Context(), []string{r.PathValue("namespace"), request.Name}, request.Schema,
			catalog.WithPartitionSpec(request.Spec), catalog.WithProperties(request.Properties))
		if err != nil {
			return nil, err
		}
		return load(r, request.Name)
	})
	handle("GET"+tables+"/{name}", func(r *http.Request, _ restRequest) (restResponse, error) {
		return load(r, r.PathValue("name"))
	})
	handle("POST"+tables+"/{name}", func(r *http.Request, request restRequest) (restResponse, error) {
		id := []string{r.PathValue("namespace"), r.PathValue("name")}
		metadata, location, err := w.Catalog.CommitTable(r.Context(), id, request.Requirements, request.Updates)
		return restResponse{"metadata": metadata, "metadata-location": location}, err
	})
	return mux
}

func classify(err error) (status int, kind string) {
	switch {
	case errors.Is(err, catalog.ErrNoSuchNamespace):
		return http.StatusNotFound, "NoSuchNamespaceException"
	case errors.Is(err, catalog.ErrNoSuchTable):
		return http.StatusNotFound, "NoSuchTableException"
	case errors.Is(err, catalog.ErrNamespaceAlreadyExists), errors.Is(err, catalog.ErrTableAlreadyExists):
		return http.StatusConflict, "AlreadyExistsException"
	case errors.Is(err, icebergtable.ErrCommitFailed):
		return http.StatusConflict, "CommitFailedException"
	default:
		return http.StatusInternalServerError, "ServiceFailureException"
	}
}
