/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package settingsroot manages the root key under which the controllers sign dynamic settings. Every agent gets the
// public half in its arguments, and a key for its polls that is derived from the private half.
//
// The manifests contain the key's Secret without data, so applying them again keeps the key, and no component needs
// permission to create Secrets. The first component that finds the Secret empty generates the key.
package settingsroot

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	kubeclient "knative.dev/pkg/client/injection/kube/client"
	"knative.dev/pkg/logging"
	"knative.dev/pkg/system"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	// SecretName is the name of the Secret, in Sidenote's namespace, that holds the root key.
	SecretName = "settings-root"
	// seedKey is the entry of the Secret that holds the 32 bytes of the Ed25519 private key.
	seedKey = "seed"

	refreshInterval = 5 * time.Second
	refreshTimeout  = 5 * time.Second
)

var (
	errUnreadable = errors.New("the Secret " + SecretName + " cannot be read: see the controller's log")
	errMissing    = fixable.Errorf("the Secret %s is missing or invalid", SecretName).
			WithRemedy("restore it from a backup, or delete it and apply Sidenote's manifests again")
)

// Root is a snapshot of the root key.
type Root struct {
	// PublicKey is the value for agentconfig.Config.SettingsRoot. It keeps its last value while the key is lost, so
	// that agents injected in the meantime work once the Secret is restored.
	PublicKey string
	// PrivateKey is nil if the key is unavailable.
	PrivateKey ed25519.PrivateKey
	// Err says why the key is unavailable, and gives the remedy.
	Err error

	// lostKey is the last PrivateKey while that is nil. It signs nothing.
	lostKey ed25519.PrivateKey
}

// PollKey returns the secret with which the agents of a namespace ask for their settings. Like PublicKey, it keeps its
// last value while the root key is lost. It is empty if there has been none.
func (r Root) PollKey(namespace string) string {
	key := r.lastKey()
	if key == nil {
		return ""
	}
	mac := hmac.New(sha256.New, key.Seed())
	mac.Write([]byte("sidenote poll v1\n" + namespace))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

func (r Root) lastKey() ed25519.PrivateKey {
	if r.PrivateKey != nil {
		return r.PrivateKey
	}
	return r.lostKey
}

type contextKey struct{}

// ToContext returns a copy of ctx with root attached.
func ToContext(ctx context.Context, root Root) context.Context {
	return context.WithValue(ctx, contextKey{}, root)
}

// FromContext returns the Root attached to ctx, or the zero value.
func FromContext(ctx context.Context) Root {
	root, _ := ctx.Value(contextKey{}).(Root)
	return root
}

// Store holds the latest Root. It implements reconciler.ConfigStore.
type Store struct {
	secrets corev1client.SecretInterface
	root    atomic.Pointer[Root]
}

// NewStore reads the root key, and reads it again every five seconds until ctx is done. It calls onChange after each
// later change. It does not fail if the key is unavailable, because models must be deployable without it.
func NewStore(ctx context.Context, onChange func()) *Store {
	s := &Store{secrets: kubeclient.Get(ctx).CoreV1().Secrets(system.Namespace())}
	s.root.Store(&Root{Err: errUnreadable})
	s.refresh(ctx)

	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(refreshInterval):
				if s.refresh(ctx) {
					onChange()
				}
			}
		}
	}()
	return s
}

// ToContext returns a copy of ctx with the current Root attached.
func (s *Store) ToContext(ctx context.Context) context.Context {
	return ToContext(ctx, *s.root.Load())
}

// refresh reads the Secret and reports whether the Root has changed. An outage of the API server changes nothing.
func (s *Store) refresh(ctx context.Context) (changed bool) {
	previous := s.root.Load()
	secret, err := s.readSecret(ctx)
	if err != nil && !apierrors.IsNotFound(err) {
		if ctx.Err() == nil {
			logging.FromContext(ctx).Warnw("Failed to read the root key of the dynamic settings", "error", err)
		}
		return false
	}

	root := &Root{PublicKey: previous.PublicKey, Err: errMissing, lostKey: previous.lastKey()}
	if err == nil && len(secret.Data[seedKey]) == ed25519.SeedSize {
		key := ed25519.NewKeyFromSeed(secret.Data[seedKey])
		root = &Root{PublicKey: agentconfig.FormatRoot(key), PrivateKey: key}
	}
	s.root.Store(root)
	return root.PublicKey != previous.PublicKey || !errors.Is(root.Err, previous.Err)
}

// readSecret returns the Secret. If the Secret is empty, it first stores a new key in it.
func (s *Store) readSecret(ctx context.Context) (*corev1.Secret, error) {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()

	secret, err := s.secrets.Get(ctx, SecretName, metav1.GetOptions{})
	if err != nil || len(secret.Data) > 0 {
		return secret, err
	}

	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate root key: %w", err)
	}
	secret.Data = map[string][]byte{seedKey: key.Seed()}
	secret, err = s.secrets.Update(ctx, secret, metav1.UpdateOptions{})
	if apierrors.IsConflict(err) {
		// Another component stored a key first, so use that one.
		return s.secrets.Get(ctx, SecretName, metav1.GetOptions{})
	}
	return secret, err
}
