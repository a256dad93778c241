package stall

import (
	"context"
	"io"
	"net/http"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/proto"
)

var pubsubPaths = []path{
	{listener: "pubsub", name: "pull", create: pubsubCreate, send: pubsubPublish, stallSenders: true,
		receive: pubsubPull, competing: true},
	{listener: "pubsub", name: "streaming-pull", create: pubsubCreate, send: pubsubPublish,
		receive: pubsubStreamingPull, competing: true},
	{listener: "pubsub", name: "rest", create: pubsubCreate, send: pubsubPublishREST(""), stallSenders: true,
		receive: pubsubPullREST, competing: true},
	{listener: "pubsub", name: "rest-chunked", create: pubsubCreate, send: pubsubPublishREST(httpChunked),
		stallSenders: true},
	// A push has one message, so a tiny one fits into the client's socket.
	{listener: "pubsub", name: "push", create: pubsubCreate, send: pubsubPublish, receive: pubsubPush, live: true,
		waits: true, tinyCount: 1000},
}

const (
	pubsubTopics, pubsubSubscriptions = "projects/stall/topics/", "projects/stall/subscriptions/"
	pubsubSubscriber                  = "/google.pubsub.v1.Subscriber/"
)

func pubsubSubscribe(c *httpConn, name string, push jsonObject) error {
	return c.call(httpRequest{line: "PUT /v1/" + pubsubSubscriptions + name, body: jsonObject{
		"topic": pubsubTopics + c.actor.destination, "ackDeadlineSeconds": lockMs / 1000, "pushConfig": push}}, nil)
}

func pubsubCreate(_ context.Context, a *actor) error {
	c := httpDial(a, "pubsub")
	_ = c.call(httpRequest{line: "PUT /v1/" + pubsubTopics + a.destination, body: jsonObject{}}, nil)
	return pubsubSubscribe(c, a.destination, nil)
}

func pubsubPublish(ctx context.Context, a *actor, bodies [][]byte) error {
	req := &pubsubpb.PublishRequest{Topic: pubsubTopics + a.destination}
	for _, body := range bodies {
		req.Messages = append(req.Messages, &pubsubpb.PubsubMessage{Data: body})
	}
	_, err := pubsubpb.NewPublisherClient(grpcDial(ctx, a, a.addr("pubsub"))).Publish(ctx, req)
	return err
}

func pubsubPublishREST(header string) func(context.Context, *actor, [][]byte) error {
	return func(_ context.Context, a *actor, bodies [][]byte) error {
		messages := jsonList(bodies, func(body []byte) jsonObject { return jsonObject{"data": body} })
		line := "POST /v1/" + pubsubTopics + a.destination + ":publish"
		return httpSend(a, "pubsub", httpRequest{line, jsonObject{"messages": messages}, header})
	}
}

func pubsubPull(ctx context.Context, a *actor) error {
	return grpcDial(ctx, a, a.addr("pubsub")).poll(pubsubSubscriber+"Pull", &pubsubpb.PullResponse{},
		func() proto.Message {
			return &pubsubpb.PullRequest{Subscription: pubsubSubscriptions + a.destination, MaxMessages: 1000}
		})
}

func pubsubStreamingPull(ctx context.Context, a *actor) error {
	req := &pubsubpb.StreamingPullRequest{Subscription: pubsubSubscriptions + a.destination,
		StreamAckDeadlineSeconds: lockMs / 1000}
	return grpcDial(ctx, a, a.addr("pubsub")).ask(pubsubSubscriber+"StreamingPull", true, req,
		&pubsubpb.StreamingPullResponse{})
}

func pubsubPullREST(_ context.Context, a *actor) error {
	return httpDial(a, "pubsub").repeat(3, httpRequest{line: "POST /v1/" + pubsubSubscriptions + a.destination + ":pull",
		body: jsonObject{"maxMessages": 1000}})
}

// pubsubPush gives each client a subscription and an endpoint on loopback.
func pubsubPush(_ context.Context, a *actor) error {
	l, err := a.listen()
	if err != nil {
		return err
	}
	c := httpDial(a, "pubsub")
	if err := pubsubSubscribe(c, a.id, jsonObject{"pushEndpoint": "http://" + l.Addr().String()}); err != nil {
		return err
	}
	_ = c.conn.Close() // so that only pushes count as stalled connections
	a.asked()
	return http.Serve(l, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			a.got(body)
		}
	}))
}
