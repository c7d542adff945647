/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
)

const (
	// confirmationLifetime is how long polls share the result of one API server read, counted from the start of the
	// read. It must be shorter than the pause between an agent's polls. Otherwise a read from before the agent's
	// previous poll could confirm settings that are older than the ones that the agent got from that poll.
	confirmationLifetime = time.Second
	// confirmTimeout limits one read from the API server, including the wait for the client's rate limit.
	confirmTimeout = 2 * time.Second
	// confirmQPS is the rate limit of the Confirmer's own API client, which keeps polls from starving the reconcilers.
	confirmQPS = 200
)

// errStaleCache means that a cached input differs from the API server's.
var errStaleCache = errors.New("the informer cache is stale")

// ListFunc returns the current result of a query, with a consistent read from the API server.
type ListFunc func(ctx context.Context, query Query) ([]metav1.Object, error)

// newListFunc returns a ListFunc that reads only the metadata of the objects.
func newListFunc(config *rest.Config) (ListFunc, error) {
	config = rest.CopyConfig(config)
	config.QPS = confirmQPS
	config.Burst = confirmQPS
	client, err := metadata.NewForConfig(config)
	if err != nil {
		return nil, err
	}

	return func(ctx context.Context, query Query) ([]metav1.Object, error) {
		// List even a single object. The informers need the verb list anyway, so this needs no further permission.
		options := metav1.ListOptions{LabelSelector: query.LabelSelector}
		if query.Name != "" {
			options.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, query.Name).String()
		}
		list, err := client.Resource(query.Resource).Namespace(query.Namespace).List(ctx, options)
		if apierrors.IsNotFound(err) {
			return nil, nil // The sink's CRD was uninstalled, or its kind is not namespaced.
		}
		if err != nil {
			return nil, err
		}

		objects := make([]metav1.Object, len(list.Items))
		for i := range list.Items {
			objects[i] = &list.Items[i]
		}
		return objects, nil
	}, nil
}

// Confirmer keeps a replica with a lagging cache from replacing an agent's settings with older ones.
//
// The inputs of settings are the Kubernetes objects that they are built from, and an agent's ETag lists a hash of each
// input as its version. Hashes have no order, so a replica that has cached a different version cannot tell which one is
// newer. The replica therefore serves its version only after the API server has confirmed that it is current. If the
// API server is unreachable, the agent keeps its settings. No clocks are compared.
type Confirmer struct {
	// List reads the current objects from the API server. It is required.
	List ListFunc

	// recent maps the version of an input to a func() error that waits for its confirmation.
	recent sync.Map
}

// confirm returns an error unless the API server confirms that each cached input is up to date. It skips the versions
// in known, which the agent already uses.
func (c *Confirmer) confirm(ctx context.Context, inputs []input, known []string) error {
	var wg sync.WaitGroup
	errs := make([]error, len(inputs))
	for i, in := range inputs {
		if !slices.Contains(known, in.version) {
			wg.Go(func() { errs[i] = c.confirmShared(ctx, in) })
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}

// confirmShared checks one cached input against the API server. Polls within confirmationLifetime share one read.
func (c *Confirmer) confirmShared(ctx context.Context, in input) error {
	wait, isShared := c.recent.LoadOrStore(in.version, sync.OnceValue(func() error { return c.read(ctx, in) }))
	if !isShared {
		time.AfterFunc(confirmationLifetime, func() { c.recent.Delete(in.version) })
	}
	return wait.(func() error)()
}

func (c *Confirmer) read(ctx context.Context, in input) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()

	objects, err := c.List(ctx, in.query)
	if err == nil && in.query.version(objects) != in.version {
		err = errStaleCache
	}
	if err != nil {
		return fmt.Errorf("confirm %s: %w", in.query.Resource.GroupResource(), err)
	}
	return nil
}
