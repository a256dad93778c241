package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
)

func (v visit) viaHTTP(ctx context.Context) error {
	const records = "/v1/topics/" + lastingTopic + "/records?partition=0"
	return v.request(ctx, "http", "POST "+records+` {"value":"`+v.id+`"}`, "GET "+records,
		"POST /v1/groups/"+v.id+`/offsets {"topic":"`+lastingTopic+`","partition":0,"offset":1}`)
}

// viaRegistry registers one schema under ever new subjects.
func (v visit) viaRegistry(ctx context.Context) error {
	subject := "/subjects/" + v.id
	return v.request(ctx, "registry", "POST "+subject+`/versions {"schema":"\"string\""}`,
		"GET "+subject+"/versions/1", "DELETE "+subject, "DELETE "+subject+"?permanent=true")
}

// viaManagement asks what monitoring tools do.
func (v visit) viaManagement(ctx context.Context) error {
	return errors.Join(v.request(ctx, "rabbitmq-http", "GET /api/queues"),
		v.request(ctx, "pulsar-http", "GET /admin/v2/persistent/public/default/"+lastingPulsar+"/stats"),
		v.request(ctx, "iceberg", "GET /v1/namespaces"))
}

// request sends requests of the form "METHOD PATH BODY" over a new connection to a listener of any broker.
func (v visit) request(ctx context.Context, listener string, requests ...string) error {
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: v.serverTLS.Clone()}}
	defer web.CloseIdleConnections()
	base := "https://" + v.addrs[listener][rand.N(replicas)]
	for _, text := range requests {
		method, rest, _ := strings.Cut(text, " ")
		path, body, _ := strings.Cut(rest, " ")
		req, err := http.NewRequestWithContext(ctx, method, base+path, strings.NewReader(body))
		if err != nil {
			return err
		}
		req.SetBasicAuth(appUser, v.password)
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("User-Agent", v.id)
		if _, err := responseBody(web, req); err != nil {
			return err
		}
	}
	return nil
}

// responseBody sends a request that must succeed.
func responseBody(web *http.Client, req *http.Request) ([]byte, error) {
	resp, err := web.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s %s: %s: %s", req.Method, req.URL.Path, resp.Status, body)
	}
	return body, err
}
