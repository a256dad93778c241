package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
)

// object is a request of SQS or Kinesis.
type object = map[string]any

var awsClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 4096}}

var awsProtocols = map[string]struct{ target, contentType string }{
	"sqs":     {"AmazonSQS.", "application/x-amz-json-1.0"},
	"kinesis": {"Kinesis_20131202.", "application/x-amz-json-1.1"},
}

// aws sends one request to any broker, as a load balancer would. out may be nil.
func (t *trial) aws(ctx context.Context, listener, action string, in object, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	addrs := t.addrs(listener)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addrs[rand.IntN(len(addrs))],
		bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("X-Amz-Target", awsProtocols[listener].target+action)
	req.Header.Set("Content-Type", awsProtocols[listener].contentType)
	resp, err := awsClient.Do(req)
	if err != nil {
		return err
	}
	body, err = io.ReadAll(resp.Body)
	err = errors.Join(err, resp.Body.Close())
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", action, body)
	}
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(body, out)
}
