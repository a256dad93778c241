package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
)

// pushWeb pushes against the limits of policies, Kinesis readers and console sessions, at the second broker.
func (n *noisyTenant) pushWeb() error {
	web := n.webClient(n.certificate)
	n.pushPolicies(web)
	passwords := n.webClient(n.serverTLS)
	n.push("console sessions", time.Millisecond, func(ctx context.Context, _ int) error {
		_, err := n.consoleLogin(ctx, passwords, 1)
		return err
	})
	return n.pushKinesis(web)
}

// webClient follows no redirects, and buffers little of a response that is not read.
func (w *workload) webClient(config *tls.Config) *http.Client {
	transport := &http.Transport{TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true,
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}}
	w.cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// openWeb returns an error for a status from 400 on. Otherwise the caller closes the response's body.
func openWeb(ctx context.Context, c *http.Client, method, target, body string, h http.Header) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "https://"+target, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header = h
	resp, err := c.Do(req)
	if err != nil || resp.StatusCode < http.StatusBadRequest {
		return resp, err
	}
	defer func() { _ = resp.Body.Close() }()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 300))
	return nil, fmt.Errorf("%s: %q", resp.Status, text)
}

// consoleLogin begins a session of the user of the workload's own tenant, and returns its cookie.
func (w *workload) consoleLogin(ctx context.Context, c *http.Client, broker int) (string, error) {
	form := url.Values{"name": {appUser + "@" + w.name}, "password": {w.password}}
	resp, err := openWeb(ctx, c, http.MethodPost, w.procs.MetricsAddr(broker)+"/login", form.Encode(),
		http.Header{"Content-Type": {"application/x-www-form-urlencoded"}})
	if err != nil {
		return "", err
	}
	cookie, _, _ := strings.Cut(resp.Header.Get("Set-Cookie"), ";")
	return cookie, resp.Body.Close()
}

// pushPolicies creates and replaces more policies than a tenant may have. Their patterns are slow, and match nothing.
func (n *noisyTenant) pushPolicies(web *http.Client) {
	n.push("policies", 50*time.Millisecond, func(ctx context.Context, i int) error {
		target := fmt.Sprint(n.addrs["rabbitmq-http"][1], "/api/policies/%2F/p", i%105)
		policy := fmt.Sprintf(`{"pattern":"(?:.?){900}!%d","definition":{"max-length":1000}}`, i)
		resp, err := openWeb(ctx, web, http.MethodPut, target, policy, http.Header{"Content-Type": {"application/json"}})
		if err != nil {
			return err
		}
		return resp.Body.Close()
	})
}

// kinesisOver calls Kinesis with a client certificate instead of a signature. The SDK would read the responses that
// the noisy tenant leaves unread.
func (n *noisyTenant) kinesisOver(web *http.Client) awsjson.Client {
	return awsjson.Client{Service: awsjson.Kinesis, URL: "https://" + n.addrs["kinesis"][1], HTTP: web}
}

type kinesisInput map[string]any

// leaveUnread leaves a response unread for a while.
func leaveUnread(ctx context.Context, k awsjson.Client, action string, in kinesisInput) error {
	ctx, cancel := context.WithCancel(ctx)
	time.AfterFunc(15*time.Second, cancel)
	body, err := k.Open(ctx, action, in)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = body.Close() })
	}
	return err
}

const noisyStream, noisyShard = "stream", "shardId-000000000000"

// createStream creates a stream with one shard, which holds more than one response can carry.
func (n *noisyTenant) createStream(ctx context.Context) error {
	k := n.kinesisOver(n.webClient(n.certificate))
	if err := k.Call(ctx, "CreateStream", kinesisInput{"StreamName": noisyStream, "ShardCount": 1}, nil); err != nil {
		return err
	}
	put := kinesisInput{"StreamName": noisyStream, "PartitionKey": "noise", "Data": make([]byte, 900_000)}
	for range 5 {
		if err := eventually(ctx, func(ctx context.Context) error { return k.Call(ctx, "PutRecord", put, nil) }); err != nil {
			return err
		}
	}
	return nil
}

// pushKinesis registers consumers, and keeps readers of both kinds stalled.
func (n *noisyTenant) pushKinesis(web *http.Client) error {
	k := n.kinesisOver(web)
	var stream struct{ StreamDescriptionSummary struct{ StreamARN string } }
	err := eventually(n.ctx, func(ctx context.Context) error {
		return k.Call(ctx, "DescribeStreamSummary", kinesisInput{"StreamName": noisyStream}, &stream)
	})
	if err != nil {
		return err
	}
	var newest atomic.Pointer[string] // the ARN of a consumer
	n.push("Kinesis consumers", 10*time.Millisecond, func(ctx context.Context, i int) error {
		var out struct{ Consumer struct{ ConsumerARN string } }
		err := k.Call(ctx, "RegisterStreamConsumer", kinesisInput{"ConsumerName": fmt.Sprintf("%0128d", i),
			"StreamARN": stream.StreamDescriptionSummary.StreamARN}, &out)
		if err == nil {
			newest.Store(&out.Consumer.ConsumerARN)
		}
		return err
	})
	// Each kind of reader has its own connections, so that it does not take the flow control window of other calls.
	subscriber := n.kinesisOver(n.webClient(n.certificate))
	n.push("stalled Kinesis subscriptions", 100*time.Millisecond, func(context.Context, int) error {
		return leaveUnread(n.ctx, subscriber, "SubscribeToShard", kinesisInput{"ConsumerARN": newest.Load(),
			"ShardId": noisyShard, "StartingPosition": kinesisInput{"Type": "TRIM_HORIZON"}})
	})
	poller := n.kinesisOver(n.webClient(n.certificate))
	n.push("stalled Kinesis iterators", 200*time.Millisecond, func(ctx context.Context, _ int) error {
		var out struct{ ShardIterator string }
		from := kinesisInput{"StreamName": noisyStream, "ShardId": noisyShard, "ShardIteratorType": "TRIM_HORIZON"}
		if err := k.Call(ctx, "GetShardIterator", from, &out); err != nil {
			return err
		}
		return leaveUnread(n.ctx, poller, "GetRecords", kinesisInput{"ShardIterator": out.ShardIterator})
	})
	return nil
}
