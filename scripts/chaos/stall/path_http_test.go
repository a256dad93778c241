package stall

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
)

var httpPaths = []path{
	{listener: "http", name: "records", send: httpProduce(""), stallSenders: true, receive: httpRecords},
	{listener: "http", name: "records-compressed", send: produceCompressed, receive: httpRecords},
	{listener: "http", name: "events", send: httpProduce(httpChunked), stallSenders: true, receive: httpEvents},
	{listener: "http", name: "events-compressed", send: produceCompressed, receive: httpEvents, live: true},
	{listener: "http", name: "key", create: createKeyedTopic, receive: httpKeyHistory},
	{listener: "http", name: "queue", create: createQueue, receive: httpReceive, competing: true},
	{listener: "http", name: "v3", send: httpProduceV3, stallSenders: true},
}

const httpChunked = "Content-Type: application/json\r\nTransfer-Encoding: chunked"

func httpProduce(header string) func(context.Context, *actor, [][]byte) error {
	return func(_ context.Context, a *actor, bodies [][]byte) error {
		records := jsonList(bodies, func(body []byte) jsonObject { return jsonObject{"value": string(body)} })
		return httpSend(a, "http", httpRequest{"POST /v1/topics/" + a.destination + "/records", records, header})
	}
}

func httpProduceV3(_ context.Context, a *actor, bodies [][]byte) error {
	return sendChunked(a, func() error { return httpStreamV3(a, bodies) })
}

func httpStreamV3(a *actor, bodies [][]byte) error {
	c := httpDial(a, "http")
	var clusters struct {
		Data [1]struct {
			ID string `json:"cluster_id"`
		}
	}
	if err := c.call(httpRequest{line: "GET /v3/clusters"}, &clusters); err != nil {
		return err
	}
	line := "POST /v3/clusters/" + clusters.Data[0].ID + "/topics/" + a.destination + "/records"
	var records, reports []byte
	for _, body := range bodies { // in one request, because its connection ends with it
		records = fmt.Appendf(records, `{"value":{"type":"STRING","data":"%s"}}`, body)
	}
	err := c.call(httpRequest{line, records, httpChunked}, &reports)
	if err == nil && bytes.Count(reports, []byte(`"offset"`)) != len(bodies) {
		return fmt.Errorf("a record was refused: %.1000s", reports)
	}
	return err
}

func httpRecords(_ context.Context, a *actor) error {
	var page struct{ Cursor string }
	return httpDial(a, "http").poll(&page, 1, func() httpRequest {
		from := "offset=earliest"
		if page.Cursor != "" {
			from = "cursor=" + url.QueryEscape(page.Cursor)
		}
		return httpRequest{line: "GET /v1/topics/" + a.destination + "/records?max=10000&wait_ms=60000&" + from}
	})
}

func httpEvents(_ context.Context, a *actor) error {
	return httpDial(a, "http").repeat(1, httpRequest{line: "GET /v1/topics/" + a.destination + "/events?offset=earliest"})
}

func httpKeyHistory(_ context.Context, a *actor) error {
	var page struct {
		Next int64 `json:"next_offset"`
	}
	return httpDial(a, "http").poll(&page, 3, func() httpRequest {
		return httpRequest{
			line: fmt.Sprintf("GET /v1/topics/%s/keys/%s/records?max=10000&offset=%d", a.destination, recordKey, page.Next)}
	})
}

func httpReceive(_ context.Context, a *actor) error {
	line := fmt.Sprintf("POST /v1/queues/%s/receive?max=1000&wait_ms=60000&lock_ms=%d", a.destination, lockMs)
	return httpDial(a, "http").repeat(3, httpRequest{line: line})
}
