/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsroot_test

import (
	"context"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	fakekubeclient "knative.dev/pkg/client/injection/kube/client/fake"
	"knative.dev/pkg/system"

	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"

	_ "knative.dev/pkg/system/testing"
)

func TestRootLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		emptySecret := &corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Name: settingsroot.SecretName, Namespace: system.Namespace()},
		}
		ctx, client := fakekubeclient.With(t.Context(), emptySecret)
		secrets := client.CoreV1().Secrets(system.Namespace())
		load := func(store *settingsroot.Store) settingsroot.Root {
			return settingsroot.FromContext(store.ToContext(context.Background()))
		}
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}

		changes := make(chan struct{}, 10)
		store := settingsroot.NewStore(ctx, func() { changes <- struct{}{} })
		original := load(store)
		must(original.Err)
		if got := load(settingsroot.NewStore(ctx, func() {})); !got.PrivateKey.Equal(original.PrivateKey) {
			t.Errorf("second component: got root %q, want %q", got.PublicKey, original.PublicKey)
		}

		backup, err := secrets.Get(ctx, settingsroot.SecretName, metav1.GetOptions{})
		must(err)
		must(secrets.Delete(ctx, settingsroot.SecretName, metav1.DeleteOptions{}))
		<-changes
		if got := load(store); got.Err == nil || got.PrivateKey != nil || got.PublicKey != original.PublicKey {
			t.Errorf("lost: got root %q and error %v, want only the last public key and an error",
				got.PublicKey, got.Err)
		}

		_, err = secrets.Create(ctx, backup, metav1.CreateOptions{})
		must(err)
		<-changes
		if got := load(store); got.Err != nil || !got.PrivateKey.Equal(original.PrivateKey) {
			t.Errorf("restored: got root %q and error %v, want %q", got.PublicKey, got.Err, original.PublicKey)
		}
	})
}
