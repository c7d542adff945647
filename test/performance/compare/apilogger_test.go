//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"testing"
	"uuid"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/sidenote-dev/sidenote/pkg/client/clientset/versioned"
	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

// The names in testdata/api-logger.yaml.
const (
	modelNamespace       = "models"
	modelName            = "iris"
	loggerServiceAccount = "logger"
)

// TestMain lets the test binary serve as the apiLogger, so that it has a process of its own, as the agents do.
func TestMain(m *testing.M) {
	if address := os.Getenv("API_LOGGER_ADDRESS"); address != "" {
		logger := &apiLogger{
			client:  versioned.NewForConfigOrDie(loggerConfig(os.Getenv("API_SERVER"), os.Getenv("API_TOKEN"))),
			sinkURL: "http://" + os.Getenv("SINK_ADDRESS"),
		}
		log.Fatal(http.ListenAndServe(address, logger.proxy(os.Getenv("MODEL_ADDRESS"))))
	}
	m.Run()
}

// apiLogger is our reconstruction of a logger that reads the InferenceService's annotations for each event.
// It does as little else as possible: no queue, no retries, no limits and no CloudEvents SDK.
type apiLogger struct {
	client  versioned.Interface
	sinkURL string
}

// loggerConfig turns off client-go's rate limit. The client keeps one HTTP/2 connection open.
func loggerConfig(host, token string) *rest.Config {
	return &rest.Config{Host: host, BearerToken: token, TLSClientConfig: rest.TLSClientConfig{Insecure: true}, QPS: -1}
}

func (l *apiLogger) proxy(modelAddress string) http.Handler {
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: modelAddress})
			r.Out.Body = l.capture("request", r.Out.Body)
		},
		ModifyResponse: func(resp *http.Response) error {
			resp.Body = l.capture("response", resp.Body)
			return nil
		},
	}
}

// capture sends a body in the background, and returns a copy. A truncated body fails the test at the sink.
func (l *apiLogger) capture(kind string, body io.ReadCloser) io.ReadCloser {
	defer body.Close()
	data, _ := io.ReadAll(body)
	go func() {
		if err := l.send(kind, data); err != nil {
			log.Printf("send %s event: %v", kind, err)
		}
	}()
	return io.NopCloser(bytes.NewReader(data))
}

func (l *apiLogger) send(kind string, data []byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), eventTimeout)
	defer cancel()

	service, err := l.client.ServingV1beta1().InferenceServices(modelNamespace).Get(ctx, modelName, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("get InferenceService: %w", err)
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, l.sinkURL, bytes.NewReader(data))
	if err != nil {
		return fmt.Errorf("create request: %w", err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Ce-Specversion", "1.0")
	req.Header.Set("Ce-Id", uuid.New().String())
	req.Header.Set("Ce-Source", modelName)
	req.Header.Set("Ce-Type", sidenoteTypePrefix+kind)
	for name, value := range service.Annotations {
		req.Header.Set("Ce-"+name, value)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return fmt.Errorf("post to sink: %w", err)
	}
	return resp.Body.Close()
}

// apiLoggerStarter starts an API server with the InferenceService. The logger gets a token of its ServiceAccount.
func apiLoggerStarter(t *testing.T) agentStarter {
	t.Helper()
	server := apiserver.Start(t)
	server.CreateObjects(t, nil, "../../../config/300-inferenceservice.yaml")
	adminClient := versioned.NewForConfigOrDie(server.Config)
	apiserver.Eventually(t, "the CRD to be served", func() error {
		_, err := adminClient.ServingV1beta1().InferenceServices("").List(t.Context(), metav1.ListOptions{})
		return err
	})
	server.CreateObjects(t, nil, "testdata/api-logger.yaml")

	accounts := kubernetes.NewForConfigOrDie(server.Config).CoreV1().ServiceAccounts(modelNamespace)
	request := &authenticationv1.TokenRequest{}
	issued, err := accounts.CreateToken(t.Context(), loggerServiceAccount, request, metav1.CreateOptions{})
	if err != nil {
		t.Fatalf("create token: %v", err)
	}
	loggerClient := versioned.NewForConfigOrDie(loggerConfig(server.Config.Host, issued.Status.Token))
	services := loggerClient.ServingV1beta1().InferenceServices(modelNamespace)
	apiserver.Eventually(t, "the RoleBinding to take effect", func() error {
		_, err := services.Get(t.Context(), modelName, metav1.GetOptions{})
		return err
	})

	return func(modelPort int, sinkAddress string) (*process, error) {
		address, err := freeport.Reserve()
		if err != nil {
			return nil, err
		}
		env := []string{
			"API_LOGGER_ADDRESS=" + address,
			"API_SERVER=" + server.Config.Host,
			"API_TOKEN=" + issued.Status.Token,
			fmt.Sprintf("MODEL_ADDRESS=127.0.0.1:%d", modelPort),
			"SINK_ADDRESS=" + sinkAddress,
		}
		return &process{cmd: apiserver.StartProcess(t, env, os.Args[0]), address: address}, nil
	}
}
