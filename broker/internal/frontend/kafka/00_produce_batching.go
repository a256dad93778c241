package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/base/batching"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

// pausesSince is the first version of Produce whose clients wait for the throttle time themselves (KIP-219).
const pausesSince = 6

// observeBatches counts a request for adaptive batching, if its response can ask the client for a pause. Of Kafka's
// clients, only Java's gains from one. Some clients that could take its name send a successful request again if its
// response has a throttle time, so all batches must be idempotent.
func (c *conn) observeBatches(req *kmsg.ProduceRequest, a *answer) {
	if req.Acks == 0 || req.Version < pausesSince || c.client().Software != javaClient {
		return
	}
	observed := batching.Request{ReservesBatches: true}
	for i := range req.Topics {
		for _, p := range req.Topics[i].Partitions {
			if h, err := record.ParseHeader(p.Records); err != nil || !h.Idempotent() {
				return
			}
			observed.Add(len(p.Records))
		}
	}
	c.batching.Arrived(observed)
	a.batching = c.batching
}

// askForLargerBatches may set a throttle time, which the broker does not enforce. That of a quota replaces it.
func (a *answer) askForLargerBatches() {
	pause := a.batching.Answered(a.came)
	if r, ok := a.reply.(kmsg.SetThrottleResponse); ok && pause > 0 {
		r.SetThrottle(server.ThrottleMillis(pause))
	}
}
