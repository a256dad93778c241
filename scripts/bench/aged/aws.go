package main

import (
	"context"
	"math/rand/v2"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
)

// object is a request of SQS or Kinesis.
type object = map[string]any

var awsClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 4096}}

// aws sends one request to any broker, as a load balancer would. out may be nil.
func (t *trial) aws(ctx context.Context, listener, action string, in object, out any) error {
	addrs := t.addrs(listener)
	c := awsjson.Client{Service: awsjson.Service(listener), URL: "http://" + addrs[rand.IntN(len(addrs))], HTTP: awsClient}
	return c.Call(ctx, action, in, out)
}
