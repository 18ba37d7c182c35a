package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"
)

// apiClient opens a connection for each request.
var apiClient = http.Client{Transport: &http.Transport{
	DialContext:       dialer.DialContext,
	DisableKeepAlives: true,
	TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
}}

// askAPI sends a request with the token of the pod. The caller closes the result.
func (f *flow) askAPI(ctx context.Context, path string) (io.ReadCloser, error) {
	token, err := os.ReadFile("/var/run/secrets/kubernetes.io/serviceaccount/token")
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+f.service+path, http.NoBody)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+string(token))

	answer, err := apiClient.Do(request)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("the answer is %s", answer.Status), answer.Body.Close())
	}
	return answer.Body, nil
}

func apiCalls(f *flow) {
	f.repeat(func(int) error {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		body, err := f.askAPI(ctx, "/version")
		if err != nil {
			return err
		}
		return body.Close()
	})
}

// watch follows the leases that the kubelets renew every ten seconds. Each end of the watch is a failure, and so is a silence.
func watch(f *flow) {
	const (
		leases  = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases?watch=true&timeoutSeconds=86400"
		silence = 3 * timeout
	)

	for {
		body := retry(f, func() (io.ReadCloser, error) { return f.askAPI(context.Background(), leases) })
		limit := time.AfterFunc(silence, func() { _ = body.Close() })
		events := bufio.NewScanner(body)
		for events.Scan() {
			limit.Reset(silence)
			f.record(time.Now(), nil)
		}
		f.record(time.Now(), errors.Join(errors.New("the watch has ended"), events.Err(), body.Close()))
	}
}
