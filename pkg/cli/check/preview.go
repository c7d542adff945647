/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"k8s.io/apimachinery/pkg/labels"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// Preview is the JSON output of sidenote list -f.
type Preview struct {
	// Items are the Knative Services that would change, sorted by namespace and name.
	Items []ChangedService `json:"items"`
	// Gaps describes the reads that have failed, so that Items may be wrong.
	Gaps []string `json:"gaps,omitempty"`
}

// ChangedService is one line of sidenote list -f.
type ChangedService struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	selection.Change
}

// PreviewBindings says what storing the result of ReadBindings would change for the models that match a selector.
func PreviewBindings(ctx context.Context, cluster Cluster, file []FileBinding, selector labels.Selector) (*Preview, error) {
	all := new(clusterObjects)
	all.Namespace = file[0].Namespace
	if slices.ContainsFunc(file, func(b FileBinding) bool { return b.IsClusterScoped() || b.Namespace != all.Namespace }) {
		all.Namespace = allNamespaces
	}
	cfg, err := all.readForPreview(newCollector(ctx, cluster))
	if err != nil {
		return nil, err
	}
	var proposed []selection.Binding
	for _, b := range file {
		if err := b.object.Validate(config.ToContext(ctx, cfg)).Filter(apis.ErrorLevel); err != nil {
			return nil, fmt.Errorf("%s is invalid: %w", b, err)
		}
		proposed = append(proposed, b.Binding)
	}

	preview := &Preview{Items: []ChangedService{}, Gaps: all.gaps()}
	for _, err := range all.InferenceServices.Malformed {
		preview.Gaps = append(preview.Gaps, sanitize(err.Error()))
	}
	if all.Bindings.IsAbsent {
		preview.Gaps = append(preview.Gaps, "the control plane is not installed")
	}
	comparison := selection.NewComparison(cfg, proposed...)
	for _, s := range all.split() {
		s.indexBindings()
		addChanges(preview, comparison, s.bindings, s.KnativeServices, selector)
		addChanges(preview, comparison, s.bindings, s.InferenceServices, selector)
	}
	slices.SortFunc(preview.Items, func(a, b ChangedService) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return preview, nil
}

// readForPreview reads only what decides the settings of sidecars, and returns the cluster's configuration.
func (o *clusterObjects) readForPreview(c *collector) (_ *config.Config, err error) {
	c.readInstallation(&o.Snapshot)
	c.readManagedModels(&o.Snapshot)
	list(c, &o.namespaces, resource{"", "v1", "namespaces"}, "")
	c.reads.Wait()
	o.NamespaceObject.Err = o.namespaces.Err

	// This one matters only to the limits of maxPayloadBytes and resources, so its defaults will do.
	agent := readConfig(c, &o.Snapshot, config.AgentConfigName, config.NewAgentFromConfigMap)
	o.config.Agent = cmp.Or(agent.Value, o.config.Agent)
	return o.config, cmp.Or(c.ctx.Err(), o.KnativeServices.Err)
}

func addChanges[T any, P objectPointer[T]](
	p *Preview, comparison *selection.Comparison, namespace selection.Namespace, models List[T], selector labels.Selector,
) {
	for i := range models.Items {
		model := P(&models.Items[i])
		for name, change := range comparison.Compare(namespace, model) {
			if len(change.Starts)+len(change.Ends)+len(change.Changes) > 0 && selector.Matches(labels.Set(model.GetLabels())) {
				p.Items = append(p.Items, ChangedService{Namespace: model.GetNamespace(), Name: name, Change: change})
			}
		}
	}
}

// WriteText writes the items as a table in the style of kubectl.
func (p *Preview) WriteText(out io.Writer) error {
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	cell := func(parts []string) string { return cmp.Or(strings.Join(parts, ", "), "<none>") }
	fmt.Fprintln(table, "NAMESPACE\tNAME\tENDS\tSTARTS\tCHANGES")
	for _, item := range p.Items {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n",
			item.Namespace, item.Name, cell(item.Ends), cell(item.Starts), cell(item.Changes))
	}
	return table.Flush()
}

// Err returns the error of the command: a failure if the preview is incomplete, and a finding if anything would end.
func (p *Preview) Err() error {
	if len(p.Gaps) > 0 {
		return fmt.Errorf("the preview is incomplete:\n  %s", strings.Join(p.Gaps, "\n  "))
	}
	ending := slices.DeleteFunc(slices.Clone(p.Items), func(item ChangedService) bool { return len(item.Ends) == 0 })
	if len(ending) == 0 {
		return nil
	}
	return exitstatus.Found(fmt.Errorf("the bindings would end something for %s", strutil.Count(len(ending), "service")))
}
