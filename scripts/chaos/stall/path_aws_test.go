package stall

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
)

var sqsPaths = []path{
	{listener: "sqs", name: "receive", create: sqsCreate, send: sqsSend, stallSenders: true, receive: sqsReceive,
		competing: true, tinyCount: 12_000},
}

var kinesisPaths = []path{
	{listener: "kinesis", name: "get-records", create: kinesisCreate, send: kinesisPut, stallSenders: true,
		receive: kinesisGetRecords},
	{listener: "kinesis", name: "subscribe", create: kinesisCreate, send: kinesisPut, receive: kinesisSubscribe},
}

func sqsRequest(a *actor, action string, body jsonObject) httpRequest {
	body["QueueUrl"] = "http://127.0.0.1/000000000000/" + a.destination
	return httpRequest{"POST /", body, "Content-Type: application/x-amz-json-1.0\r\nX-Amz-Target: AmazonSQS." + action}
}

func sqsCreate(_ context.Context, a *actor) error {
	return httpDial(a, "sqs").call(sqsRequest(a, "CreateQueue", jsonObject{"QueueName": a.destination}), nil)
}

func sqsSend(_ context.Context, a *actor, bodies [][]byte) error {
	c := httpDial(a, "sqs")
	for batch := range slices.Chunk(bodies, 10) {
		entries := jsonList(batch, func(body []byte) jsonObject {
			return jsonObject{"Id": string(body[:markBytes]), "MessageBody": string(body)}
		})
		var result struct{ Failed []any }
		if err := c.call(sqsRequest(a, "SendMessageBatch", jsonObject{"Entries": entries}), &result); err != nil {
			return err
		}
		if len(result.Failed) > 0 {
			return fmt.Errorf("messages were refused: %v", result.Failed)
		}
	}
	return nil
}

func sqsReceive(_ context.Context, a *actor) error {
	return httpDial(a, "sqs").repeat(4, sqsRequest(a, "ReceiveMessage",
		jsonObject{"MaxNumberOfMessages": 10, "VisibilityTimeout": lockMs / 1000, "WaitTimeSeconds": 20}))
}

const (
	kinesisShard, kinesisStreams = "shardId-000000000000", "arn:aws:kinesis:us-east-1:000000000000:stream/"
	kinesisType, kinesisTarget   = "application/x-amz-json-1.1", "Kinesis_20131202."
)

func kinesisRequest(action string, body jsonObject) httpRequest {
	return httpRequest{"POST /", body, "Content-Type: " + kinesisType + "\r\nX-Amz-Target: " + kinesisTarget + action}
}

func kinesisConsumer(a *actor) jsonObject {
	return jsonObject{"StreamARN": kinesisStreams + a.destination, "ConsumerName": "reader"}
}

func kinesisCreate(_ context.Context, a *actor) error {
	c := httpDial(a, "kinesis")
	_ = c.call(kinesisRequest("CreateStream", jsonObject{"StreamName": a.destination, "ShardCount": 1}), nil)
	return c.call(kinesisRequest("RegisterStreamConsumer", kinesisConsumer(a)), nil)
}

func kinesisPut(_ context.Context, a *actor, bodies [][]byte) error {
	c := httpDial(a, "kinesis")
	for batch := range slices.Chunk(bodies, 500) {
		list := jsonList(batch, func(body []byte) jsonObject { return jsonObject{"PartitionKey": recordKey, "Data": body} })
		var result struct{ FailedRecordCount int }
		err := c.call(kinesisRequest("PutRecords", jsonObject{"StreamName": a.destination, "Records": list}), &result)
		if err != nil {
			return err
		}
		if result.FailedRecordCount > 0 {
			return fmt.Errorf("%d records were refused", result.FailedRecordCount)
		}
	}
	return nil
}

func kinesisGetRecords(_ context.Context, a *actor) error {
	c := httpDial(a, "kinesis")
	var page struct{ ShardIterator, NextShardIterator string }
	_ = c.call(kinesisRequest("GetShardIterator",
		jsonObject{"StreamName": a.destination, "ShardId": kinesisShard, "ShardIteratorType": "TRIM_HORIZON"}), &page)
	page.NextShardIterator = page.ShardIterator
	return c.poll(&page, 1, func() httpRequest {
		return kinesisRequest("GetRecords", jsonObject{"ShardIterator": page.NextShardIterator})
	})
}

// kinesisSubscribe uses HTTP/2, as the SDKs do.
func kinesisSubscribe(ctx context.Context, a *actor) error {
	c := httpDial(a, "kinesis")
	var found struct{ ConsumerDescription struct{ ConsumerARN string } }
	if err := c.call(kinesisRequest("DescribeStreamConsumer", kinesisConsumer(a)), &found); err != nil {
		return err
	}
	_ = c.conn.Close()
	body, _ := json.Marshal(jsonObject{"ConsumerARN": found.ConsumerDescription.ConsumerARN, "ShardId": kinesisShard,
		"StartingPosition": jsonObject{"Type": "TRIM_HORIZON"}}) // strings can always be encoded
	trace := &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { a.asked() }}
	req, err := http.NewRequestWithContext(httptrace.WithClientTrace(ctx, trace), http.MethodPost,
		"http://"+a.addr("kinesis"), bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = http.Header{"Content-Type": {kinesisType}, "X-Amz-Target": {kinesisTarget + "SubscribeToShard"}}
	transport := &http.Transport{Protocols: new(http.Protocols),
		DialContext: func(_ context.Context, _, addr string) (net.Conn, error) { return a.dial(addr) }}
	transport.Protocols.SetUnencryptedHTTP2(true)
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	events := &httpBody{got: a.got}
	_, err = io.Copy(events, resp.Body)
	return fmt.Errorf("%s ends with %q: %v", resp.Status, events.tail(300), err)
}
