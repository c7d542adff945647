/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/sidenote-dev/sidenote/pkg/cli/check"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/kube"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// kubeTables implements [tableclient.Cluster] with the kubeconfig.
type kubeTables struct {
	flags kube.Flags
}

func (c *kubeTables) AddFlags(command *cobra.Command) {
	c.flags.AddTo(command)
}

func (c *kubeTables) IsConfigured() bool {
	_, err := c.flags.NewClient()
	return !errors.Is(err, kube.ErrNoCluster)
}

func (c *kubeTables) FindTables(ctx context.Context) (*tableclient.ClusterTables, error) {
	client, err := c.flags.NewClient()
	if err != nil {
		return nil, err
	}
	found, err := findTables(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("context %s: %w", client.Context(), err)
	}
	return found, nil
}

func findTables(ctx context.Context, client *kube.Client) (*tableclient.ClusterTables, error) {
	namespace := client.Namespace()
	// Try the namespace's own table first, so that an unreachable cluster or an expired login fails only once.
	own := newClusterTable(ctx, client, namespace)
	if request, isUnreachable := errors.AsType[*url.Error](own.Err); isUnreachable {
		return nil, fmt.Errorf("cannot reach the cluster: %w", request.Err) // The URL is long, and of no interest.
	}
	if apierrors.IsUnauthorized(own.Err) {
		return nil, own.Err
	}
	locations, err := check.LocateTables(ctx, client, namespace)
	if err != nil {
		return nil, err
	}

	found := &tableclient.ClusterTables{Gap: locations.Gap}
	if !errors.Is(own.Err, kube.ErrNoTablePod) || slices.Contains(locations.Namespaces, namespace) {
		found.Tables = append(found.Tables, own)
	}
	for _, other := range locations.Namespaces {
		if other != namespace {
			found.Tables = append(found.Tables, newClusterTable(ctx, client, other))
		}
	}
	if len(found.Tables) == 0 {
		return nil, noTableError(ctx, client, locations.Gap)
	}
	return found, nil
}

func newClusterTable(ctx context.Context, client *kube.Client, serverNamespace string) *tableclient.ClusterTable {
	names, err := client.TableServers(ctx, serverNamespace)
	found := &tableclient.ClusterTable{
		Context:         client.Context(),
		Namespace:       client.Namespace(),
		ServerNamespace: serverNamespace,
		Err:             err,
	}
	for _, name := range names {
		transport := forwardTransport{inner: client.TableTransport(serverNamespace, name)}
		found.Servers = append(found.Servers, tableclient.ClusterServer{Name: name, Transport: transport})
	}
	return found
}

// noTableError suggests namespaces that contain a table, if the user is allowed to list them.
func noTableError(ctx context.Context, client *kube.Client, gap error) error {
	const maxListed = 5

	remedy := "Set -n to the namespace of the table"
	if namespaces, err := client.TableNamespaces(ctx); err == nil && len(namespaces) > 0 {
		remedy += ", such as " + strings.Join(namespaces[:min(len(namespaces), maxListed)], " or ")
	}
	if gap != nil {
		return fmt.Errorf("no table server runs in namespace %s, and its events cannot be followed: %w. %s",
			client.Namespace(), gap, remedy)
	}
	return fmt.Errorf("no table server runs in namespace %s, and its events reach no other. %s",
		client.Namespace(), remedy)
}

// forwardTransport converts the API server's 401 and 403 errors on a port forward to [table.ErrForbidden].
type forwardTransport struct {
	inner http.RoundTripper
}

func (t forwardTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.inner.RoundTrip(request)
	if apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) {
		return nil, fmt.Errorf("%w by Kubernetes: %w", table.ErrForbidden, err)
	}
	return response, err
}
