//go:build unix

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"context"
	"fmt"
	"syscall"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/record"
	"knative.dev/pkg/client/injection/ducks/duck/v1/addressable"
	"knative.dev/pkg/controller"
	. "knative.dev/pkg/reconciler/testing"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/revisioncache"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/servicecache"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/settingsserver"
)

// fleet is a controller's view of many bound Knative Services, with one LoggerBinding in each namespace.
type fleet struct {
	*Reconciler
	ctx      context.Context
	listers  Listers
	teams    []*bindingsv1beta1.LoggerBinding
	services []*servingv1.Service
}

func newFleet(b *testing.B, namespaces, servicesEach int) *fleet {
	f := &fleet{listers: make(Listers)}
	f.ctx = context.WithValue(NewContext(AgentImage), addressable.Key{}, f.listers)
	f.ctx = controller.WithEventRecorder(f.ctx, new(record.FakeRecorder))
	f.Reconciler = &Reconciler{
		RevisionCache:   revisioncache.New(nil), // No service has an older Revision.
		ServiceLister:   f.listers.GetServiceLister(),
		BindingResolver: f.listers.GetBindingResolver(),
		SettingsBuilder: settingsserver.NewBuilder(f.ctx, new(FakeTracker)),
	}
	cfg := config.FromContext(f.ctx)
	for i := range namespaces {
		name := fmt.Sprint("team-", i)
		inNamespace := "metadata: {namespace: " + name + "}"
		team := NewLoggerBinding(name, inNamespace, "spec: {logger: {redact: {fields: [bonus]}}}")
		f.teams = append(f.teams, team)
		f.add(b, team, NewNamespace(name, "metadata: {labels: {cost: "+name+"}}"), NewBroker(name, "default", "url: http://broker"))
		for j := range servicesEach {
			service := Apply(NewKnativeService(fmt.Sprint("model-", j), inNamespace), WithReadyRevision(1))
			match, err := f.BindingResolver.Resolve(service, cfg.Logger)
			mustSucceed(b, err)
			service.Spec.Template = *sidecar.Inject(&service.Spec.Template, match.DesiredAgent(f.ctx, cfg))
			_, _ = servicecache.Trim(service) // It never fails.
			f.services = append(f.services, service)
			f.add(b, service)
		}
	}
	return f
}

func (f *fleet) add(b *testing.B, objects ...runtime.Object) {
	for _, object := range objects {
		mustSucceed(b, f.listers.Indexer(object).Add(object))
	}
}

// ToContext implements reconciler.ConfigStore.
func (f *fleet) ToContext(context.Context) context.Context { return f.ctx }

func mustSucceed(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// runForCPUTime runs a sub-benchmark that also reports the CPU time of the process, with garbage collection.
func runForCPUTime(b *testing.B, name string, work func(b *testing.B)) {
	cpuNanoseconds := func() int64 {
		var usage syscall.Rusage
		mustSucceed(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return usage.Utime.Nano() + usage.Stime.Nano()
	}
	b.Run(name, func(b *testing.B) {
		start := cpuNanoseconds()
		for b.Loop() {
			work(b)
		}
		b.ReportMetric(float64(cpuNanoseconds()-start)/1e6/float64(b.N), "cpu-ms/op")
	})
}

// BenchmarkAmendments measures what the controller does after a binding has changed: it updates the statuses, and builds
// the settings for the next poll of each service. It also measures one scrape of the gauge of outdated services.
func BenchmarkAmendments(b *testing.B) {
	amendment := NewClusterBinding("company", `spec: {effect: Amend, logger: {
  redact: {fields: [salary], values: [email, phone, card], patterns: ['BADGE=B[0-9]{6}']},
  metadata: [{attribute: costcenter, namespaceLabel: cost}]}}`)

	for _, count := range []int{10, 1000} {
		f := newFleet(b, 10, count/10)
		measure := func(prefix string) {
			runForCPUTime(b, prefix+"statuses of the teams", func(b *testing.B) {
				for _, team := range f.teams {
					team = team.DeepCopy()
					mustSucceed(b, NamespacedReconciler{f.Reconciler}.ReconcileKind(f.ctx, team))
					if int(team.Status.Bound) != count/10 {
						b.Fatalf("got the status %+v", team.Status)
					}
				}
			})
			settingsFunc := NewSettingsFunc(f.BindingResolver)
			runForCPUTime(b, prefix+"settings", func(b *testing.B) {
				for _, service := range f.services {
					settings, err := settingsFunc(f.ctx, f.SettingsBuilder, service, make(v1beta1.Problems))
					mustSucceed(b, err)
					settings.Marshal()
				}
			})
		}

		measure(fmt.Sprint(count, " services/not amended/"))
		f.add(b, amendment)
		prefix := fmt.Sprint(count, " services/amended/")
		measure(prefix)
		runForCPUTime(b, prefix+"status of the amendment", func(b *testing.B) {
			company := amendment.DeepCopy()
			mustSucceed(b, ClusterReconciler{f.Reconciler}.ReconcileKind(f.ctx, company))
			if int(company.Status.Bound) != count {
				b.Fatalf("got the status %+v", company.Status)
			}
		})
		runForCPUTime(b, prefix+"gauge of outdated services", func(b *testing.B) {
			_, err := f.CountOutdated(f.ctx, f)
			mustSucceed(b, err)
		})
	}
}
