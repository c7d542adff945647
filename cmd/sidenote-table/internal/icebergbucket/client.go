/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	"github.com/apache/iceberg-go/catalog/rest"
	icebergtable "github.com/apache/iceberg-go/table"
	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
)

// Catalog is the part of catalog.Catalog that a [Bucket] uses.
type Catalog interface {
	icebergtable.CatalogIO
	ListTables(ctx context.Context, namespace icebergtable.Identifier) iter.Seq2[icebergtable.Identifier, error]
	CreateNamespace(ctx context.Context, namespace icebergtable.Identifier, properties iceberg.Properties) error
	CreateTable(
		ctx context.Context, id icebergtable.Identifier, schema *iceberg.Schema, options ...catalog.CreateTableOpt,
	) (*icebergtable.Table, error)
}

// restClient is a [Catalog] that connects when it is first used, and again once the catalog has refused its token.
// iceberg-go 0.7.0 connects when a client is created, and keeps a token until it expires.
type restClient struct {
	properties iceberg.Properties
	connecting *semaphore.Weighted
	// session is the current connection to the catalog, or nil.
	session atomic.Pointer[session]
}

type session struct{ Catalog }

func (c *restClient) connect(ctx context.Context) (*session, error) {
	ctx, cancel := context.WithTimeout(ctx, cloudbucket.RequestTimeout)
	defer cancel()
	if err := c.connecting.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer c.connecting.Release(1)
	if current := c.session.Load(); current != nil {
		return current, nil
	}
	client, err := catalog.Load(ctx, "sidenote", c.properties)
	if err != nil {
		return nil, err
	}
	current := &session{Catalog: client}
	c.session.Store(current)
	return current, nil
}

// do retries a request once if the catalog rejected the token. That is safe, as the request had no effect.
func (c *restClient) do(ctx context.Context, request func(Catalog) error) error {
	err := c.doOnce(ctx, request)
	if errors.Is(err, rest.ErrUnauthorized) || errors.Is(err, rest.ErrAuthorizationExpired) {
		return c.doOnce(ctx, request)
	}
	return err
}

func (c *restClient) doOnce(ctx context.Context, request func(Catalog) error) error {
	current, err := c.connect(ctx)
	if err != nil {
		return fmt.Errorf("connect to the catalog: %w", err)
	}
	err = request(current)
	// Reconnect after any REST error that may be about the token. iceberg-go hides the status of a non-JSON 401.
	isTokenAccepted := errors.Is(err, rest.ErrForbidden) || errors.Is(err, icebergtable.ErrCommitFailed) ||
		refusalOf(err).isThrottling()
	if errors.Is(err, rest.ErrRESTError) && !isTokenAccepted && c.session.CompareAndSwap(current, nil) {
		if closer, canClose := current.Catalog.(io.Closer); canClose {
			_ = closer.Close() // It only has idle connections to release.
		}
	}
	return err
}

// read is like do for a request that changes nothing. It repeats the request while the catalog is throttling.
func (c *restClient) read(ctx context.Context, request func(Catalog) error) error {
	const maxAttempts = 4

	for attempt := 1; ; attempt++ {
		err := c.do(ctx, request)
		response := refusalOf(err)
		if !response.isThrottling() || attempt == maxAttempts {
			return err
		}
		select {
		case <-time.After(response.pause(attempt)):
		case <-ctx.Done():
			return err
		}
	}
}

// list returns the tables of a namespace. The error matches catalog.ErrNoSuchNamespace only if the catalog has said so.
func (c *restClient) list(ctx context.Context, namespace icebergtable.Identifier) ([]icebergtable.Identifier, error) {
	var ids []icebergtable.Identifier
	err := c.read(ctx, func(client Catalog) error {
		ids = nil
		for id, err := range client.ListTables(ctx, namespace) {
			if err != nil {
				return err
			}
			ids = append(ids, id)
		}
		return nil
	})
	if refusalOf(err).isStray() {
		return nil, fmt.Errorf("got a 404 that is not the catalog's NoSuchNamespaceException: "+
			"check --catalog, and any gateway in front of it (%.200s)", err.Error())
	}
	return ids, err
}

func (c *restClient) ListTables(
	ctx context.Context, namespace icebergtable.Identifier,
) iter.Seq2[icebergtable.Identifier, error] {
	return func(yield func(icebergtable.Identifier, error) bool) {
		ids, err := c.list(ctx, namespace)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, id := range ids {
			if !yield(id, nil) {
				return
			}
		}
	}
}

func (c *restClient) CreateNamespace(
	ctx context.Context, namespace icebergtable.Identifier, properties iceberg.Properties,
) error {
	return c.do(ctx, func(client Catalog) error { return client.CreateNamespace(ctx, namespace, properties) })
}

func (c *restClient) CreateTable(
	ctx context.Context, id icebergtable.Identifier, schema *iceberg.Schema, options ...catalog.CreateTableOpt,
) (created *icebergtable.Table, err error) {
	err = c.do(ctx, func(client Catalog) (err error) {
		created, err = client.CreateTable(ctx, id, schema, options...)
		return err
	})
	return created, err
}

// LoadTable believes a 404 only if the catalog does not list the table either. A gateway without a route answers with
// 404 too, and so do some catalogs if the table is forbidden.
func (c *restClient) LoadTable(ctx context.Context, id icebergtable.Identifier) (loaded *icebergtable.Table, err error) {
	load := func(client Catalog) (err error) {
		loaded, err = client.LoadTable(ctx, id)
		return err
	}
	if err = c.read(ctx, load); !errors.Is(err, catalog.ErrNoSuchTable) {
		return loaded, err
	}
	ids, listErr := c.list(ctx, catalog.NamespaceFromIdent(id))
	isSame := func(other icebergtable.Identifier) bool {
		return catalog.TableNameFromIdent(other) == catalog.TableNameFromIdent(id)
	}
	if listErr != nil || !slices.ContainsFunc(ids, isSame) {
		return nil, cmp.Or(listErr, err)
	}
	// Another server may just have created the table.
	if err = c.read(ctx, load); !errors.Is(err, catalog.ErrNoSuchTable) {
		return loaded, err
	}
	return nil, errors.New("the catalog lists it, but answers with 404: check the server's permissions, and any gateway")
}

func (c *restClient) CommitTable(
	ctx context.Context, id icebergtable.Identifier,
	requirements []icebergtable.Requirement, updates []icebergtable.Update,
) (metadata icebergtable.Metadata, location string, err error) {
	err = c.do(ctx, func(client Catalog) (err error) {
		metadata, location, err = client.CommitTable(ctx, id, requirements, updates)
		return err
	})
	return metadata, location, err
}
