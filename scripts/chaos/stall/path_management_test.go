package stall

import (
	"context"
	"fmt"
)

// managementPaths are those of the console, RabbitMQ's management API, and the registry, whose messages are schemas.
var managementPaths = []path{
	{listener: "metrics", name: "console-records", receive: consolePage("/records?from=oldest&topic="),
		largeBytes: 300_000},
	{listener: "metrics", name: "console-record", receive: consoleRecord, largeCount: 1, tinyCount: 1},
	{listener: "metrics", name: "console-queue", create: createQueue, receive: consolePage("/queue?name="),
		largeBytes: 300_000},
	{listener: "metrics", name: "console-produce", send: consoleProduce, stallSenders: true},
	{listener: "rabbitmq-http", name: "get", create: rabbitHTTPCreate, send: rabbitHTTPPublish, stallSenders: true,
		receive: rabbitHTTPGet, competing: true, tinyCount: 3000},
	{listener: "registry", name: "schemas", create: registryCreate, send: registryRegister, stallSenders: true,
		receive: registryList, largeBytes: 250_000, largeCount: 4, tinyCount: 100},
}

// consolePage puts a unique name into each address, which bypasses the console's cache. A healthy client loads a
// refused page again, because a large page waits only a second for its memory.
func consolePage(prefix string) func(context.Context, *actor) error {
	return func(_ context.Context, a *actor) error {
		next := func() httpRequest { return httpRequest{line: "GET " + prefix + a.destination + uniqueName("&visit=")} }
		return repeatRefused(a, "503", func() error { return httpDial(a, "metrics").poll(nil, 3, next) })
	}
}

func consoleRecord(_ context.Context, a *actor) error {
	offset := -1
	return httpDial(a, "metrics").poll(nil, 3, func() httpRequest {
		offset++
		return httpRequest{line: fmt.Sprintf("GET /record?topic=%s&partition=0&offset=%d&%s", a.destination, offset, a.id)}
	})
}

func httpSendEach(a *actor, listener string, bodies [][]byte, request func(body []byte) httpRequest) error {
	c := httpDial(a, listener)
	for _, body := range bodies {
		if err := c.call(request(body), nil); err != nil {
			return err
		}
	}
	return nil
}

func consoleProduce(_ context.Context, a *actor, bodies [][]byte) error {
	return httpSendEach(a, "metrics", bodies, func(body []byte) httpRequest {
		return httpRequest{"POST /produce", fmt.Appendf(nil, "topic=%s&value=%s", a.destination, body),
			"Content-Type: application/x-www-form-urlencoded"}
	})
}

func rabbitHTTPCreate(_ context.Context, a *actor) error {
	return httpDial(a, "rabbitmq-http").call(
		httpRequest{line: "PUT /api/queues/%2F/" + a.destination, body: jsonObject{"durable": true}}, nil)
}

func rabbitHTTPPublish(_ context.Context, a *actor, bodies [][]byte) error {
	return httpSendEach(a, "rabbitmq-http", bodies, func(body []byte) httpRequest {
		return httpRequest{line: "POST /api/exchanges/%2F/amq.default/publish", body: fmt.Appendf(nil,
			`{"routing_key":%q,"payload_encoding":"string","payload":"%s"}`, a.destination, body)}
	})
}

func rabbitHTTPGet(_ context.Context, a *actor) error {
	return httpDial(a, "rabbitmq-http").repeat(1, httpRequest{line: "POST /api/queues/%2F/" + a.destination + "/get",
		body: jsonObject{"count": 1000, "ackmode": "ack_requeue_false", "encoding": "auto"}})
}

func registryCreate(_ context.Context, a *actor) error {
	return httpDial(a, "registry").call(
		httpRequest{line: "PUT /config/" + a.destination, body: jsonObject{"compatibility": "NONE"}}, nil)
}

func registryRegister(_ context.Context, a *actor, bodies [][]byte) error {
	return httpSendEach(a, "registry", bodies, func(body []byte) httpRequest {
		schema := fmt.Sprintf(`{"type":"record","name":"r","fields":[],"doc":"%s"}`, body)
		return httpRequest{line: "POST /subjects/" + a.destination + "/versions", body: jsonObject{"schema": schema}}
	})
}

func registryList(_ context.Context, a *actor) error {
	return httpDial(a, "registry").repeat(3, httpRequest{line: "GET /schemas?subjectPrefix=" + a.destination})
}
