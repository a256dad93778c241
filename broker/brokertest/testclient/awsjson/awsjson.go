// Package awsjson is the client of the tests and scripts for SQS and Kinesis, in AWS's JSON protocol. Unlike an SDK, it
// sends each request once, and looks for no credentials.
package awsjson

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// Service is the name of a service, and of its listener.
type Service string

// The services.
const (
	SQS     Service = "sqs"
	Kinesis Service = "kinesis"
)

var protocols = map[Service]struct{ targetPrefix, contentType string }{
	SQS:     {"AmazonSQS.", "application/x-amz-json-1.0"},
	Kinesis: {"Kinesis_20131202.", "application/x-amz-json-1.1"},
}

// Header returns the headers that select an action. It is for a caller that sends the request itself.
func (s Service) Header(action string) http.Header {
	p := protocols[s]
	return http.Header{"X-Amz-Target": {p.targetPrefix + action}, "Content-Type": {p.contentType}}
}

// At returns a client of the service at a URL.
func (s Service) At(url string) Client { return Client{Service: s, URL: url} }

// Client calls one service at one broker.
type Client struct {
	Service Service
	URL     string
	// HTTP sends the requests. If it is nil, each request has a connection of its own.
	HTTP *http.Client
	// Sign adds a signature to a request. If it is nil, requests have none.
	Sign func(req *http.Request, body []byte) error
}

// Error is a response whose status is not 200.
type Error struct {
	Action string
	Status int
	Body   []byte
}

func (e *Error) Error() string { return fmt.Sprintf("%s: status %d: %s", e.Action, e.Status, e.Body) }

// Do returns the response to a request, whatever its status. It sends a string as it is, and any other input as JSON.
// The caller closes the response's body.
func (c Client) Do(ctx context.Context, action string, in any) (*http.Response, error) {
	body, err := encode(in)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.URL, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header, req.Close = c.Service.Header(action), c.HTTP == nil
	if c.Sign != nil {
		if err := c.Sign(req, body); err != nil {
			return nil, err
		}
	}
	return cmp.Or(c.HTTP, http.DefaultClient).Do(req)
}

func encode(in any) ([]byte, error) {
	if text, ok := in.(string); ok {
		return []byte(text), nil
	}
	return json.Marshal(in)
}

// Open is like Do, but returns only the body of a success. A refusal is an *Error.
func (c Client) Open(ctx context.Context, action string, in any) (io.ReadCloser, error) {
	resp, err := c.Do(ctx, action, in)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("%s: status %d: %w", action, resp.StatusCode, err)
	}
	return nil, &Error{action, resp.StatusCode, text}
}

// Call is like Open, and decodes the response into out unless that is nil.
func (c Client) Call(ctx context.Context, action string, in, out any) error {
	body, err := c.Open(ctx, action, in)
	if err != nil {
		return err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(text, out)
}
