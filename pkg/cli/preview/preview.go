/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package preview computes what the bindings in a file would change if they were applied, for "sidenote list -f".
//
// [ReadBindings] decodes a file into values of [FileBinding], each of which owns one binding that has passed the schema of
// its CRD. [Bindings] validates them as the webhook would, and compares them with the stored bindings in a check.Survey.
// Its [Result] owns one [ChangedService] for each service that would change. Package selection does the comparison, with
// the code that the controller uses.
//
// No type has a lock. The only shared state is the schemas of the CRDs, which sync.OnceValues parses.
//
// The scripts in pkg/cli/check/testdata test this package on the same clusters as "sidenote check".
package preview

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/cli/check"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/kube"
	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// Result is the JSON output of sidenote list -f.
type Result struct {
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

// Bindings says what storing the result of ReadBindings would change for the models that match a selector.
func Bindings(ctx context.Context, cluster check.Cluster, file []FileBinding, selector labels.Selector) (*Result, error) {
	namespace := file[0].Namespace
	if slices.ContainsFunc(file, func(b FileBinding) bool { return b.IsClusterScoped() || b.Namespace != namespace }) {
		namespace = ""
	}
	all, err := check.SurveyBindings(ctx, cluster, namespace)
	if err != nil {
		return nil, err
	}
	if err := admit(ctx, all, file); err != nil {
		return nil, err
	}
	var proposed []selection.Binding
	for _, b := range file {
		proposed = append(proposed, b.Binding)
	}

	preview := &Result{Items: []ChangedService{}, Gaps: all.Gaps}
	comparison := selection.NewComparison(all.Config(), proposed...)
	add := func(namespace string, stored selection.Namespace, model, template metav1.Object) {
		if !selector.Matches(labels.Set(model.GetLabels())) {
			return
		}
		for name, change := range comparison.Compare(stored, model, template) {
			if len(change.Starts)+len(change.Ends)+len(change.Changes) > 0 {
				preview.Items = append(preview.Items, ChangedService{Namespace: namespace, Name: name, Change: change})
			}
		}
	}
	// A sidecar in queue-proxy needs no port, so only there can it run beside KServe's agent.
	usesQueueProxy := slices.ContainsFunc(all.KnativeServices.Items, func(service check.KnativeService) bool {
		return service.Spec.Template.Annotations[bindings.AgentAnnotationKey] != ""
	})
	for _, s := range all.Split() {
		stored := s.ReadableBindings()
		for i := range s.KnativeServices.Items {
			service := &s.KnativeServices.Items[i]
			if usesQueueProxy || !isLeftToKServeAgent(service) {
				add(s.Namespace, stored, service, &service.Spec.Template)
			}
		}
		for i := range s.InferenceServices.Items {
			add(s.Namespace, stored, &s.InferenceServices.Items[i], nil)
		}
	}
	slices.SortFunc(preview.Items, func(a, b ChangedService) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return preview, nil
}

// admit returns an error for the first binding that the API server or the webhook would reject.
func admit(ctx context.Context, all *check.Survey, file []FileBinding) error {
	namespaces, stored := sets.New(""), make(map[string]any)
	for _, namespace := range all.Namespaces.Items {
		namespaces.Insert(namespace.Name)
	}
	for i := range all.Bindings.Items {
		stored[kube.ObjectKey(&all.Bindings.Items[i])] = &all.Bindings.Items[i]
	}
	for i := range all.ClusterBindings.Items {
		stored[kube.ObjectKey(&all.ClusterBindings.Items[i])] = &all.ClusterBindings.Items[i]
	}
	for _, b := range file {
		if all.Namespaces.Err == nil && !namespaces.Has(b.Namespace) && !b.hasNamespaceInFile {
			return fmt.Errorf("%s is invalid: metadata.namespace: the namespace %q does not exist: "+
				"correct it, or add the Namespace to the file", b, b.Namespace)
		}
		ctx := config.ToContext(ctx, all.Config())
		if baseline, isUpdate := stored[kube.ObjectKey(b)]; isUpdate {
			ctx = apis.WithinUpdate(ctx, baseline)
		}
		if err := b.object.Validate(ctx).Filter(apis.ErrorLevel); err != nil {
			return fmt.Errorf("%s is invalid: %w", b, err)
		}
	}
	return nil
}

// isLeftToKServeAgent reports whether KServe's agent takes the port of a sidecar, and no older Revision can have one.
func isLeftToKServeAgent(service *check.KnativeService) bool {
	servesOlder := slices.ContainsFunc(service.Status.Traffic, func(t check.TrafficTarget) bool { return !t.LatestRevision })
	return selection.FindKServeAgent(&service.Spec.Template) != "" && !service.HasSidecar() && !servesOlder
}

// WriteText writes the items as a table in the style of kubectl.
func (p *Result) WriteText(out io.Writer) error {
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
func (p *Result) Err() error {
	if len(p.Gaps) > 0 {
		return fmt.Errorf("the preview is incomplete:\n  %s", strings.Join(p.Gaps, "\n  "))
	}
	ending := slices.DeleteFunc(slices.Clone(p.Items), func(item ChangedService) bool { return len(item.Ends) == 0 })
	if len(ending) == 0 {
		return nil
	}
	return exitstatus.Found(fmt.Errorf("the bindings would end something for %s", strutil.Count(len(ending), "service")))
}
