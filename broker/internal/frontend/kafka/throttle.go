package kafka

import (
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// A client that has used more than its quota still gets its answer at once, and the answer says how long to wait
// (KIP-219). Until then the broker reads only the headers of further requests of that kind, on all connections that
// share the quota. So the requests that wait take no memory.

// usageOf says what requests of an API use.
func usageOf(key int16) api.Usage {
	switch key {
	case keyProduce:
		return api.UsesProduce
	case keyFetch, keyShareFetch:
		return api.UsesFetch
	}
	return api.UsesTime
}

// mute waits until the quota allows the client's next request. If that would take longer than a connection may be idle,
// the connection ends: by then the client has probably left.
func (c *conn) mute(key int16) error {
	s := c.service.Load()
	if s == nil {
		return nil // the first request of a client that has not logged in
	}
	d := s.broker.Throttled(usageOf(key))
	if d == 0 {
		return nil
	}
	if !server.Pause(c.ctx, min(d, c.s.opts.IdleTimeout)) {
		return errStopped
	}
	if d > c.s.opts.IdleTimeout {
		return io.EOF
	}
	return nil
}

// tell puts into an answer how long the client has to wait because of its quota.
func (a *answer) tell() {
	r, ok := a.reply.(kmsg.SetThrottleResponse)
	if !ok || a.service == nil {
		return
	}
	usage := usageOf(a.key)
	for _, code := range changeCodes(a.reply) {
		if *code == errThrottlingQuota {
			usage = api.UsesMutations
			if !a.strict {
				*code = errRequestTimedOut
			}
		}
	}
	if d := a.service.broker.Throttled(usage); d > 0 {
		r.SetThrottle(server.ThrottleMillis(d))
	}
}

// strictSince has the APIs that create and delete partitions, each with the first version whose clients know
// THROTTLING_QUOTA_EXCEEDED (KIP-599).
var strictSince = map[int16]int16{keyCreateTopics: 6, keyDeleteTopics: 5, keyCreatePartitions: 3}

// changeCodes returns the error codes of the single topics in a response to one of these APIs.
func changeCodes(r reply) (codes []*int16) {
	switch r := r.(type) {
	case *kmsg.CreateTopicsResponse:
		for i := range r.Topics {
			codes = append(codes, &r.Topics[i].ErrorCode)
		}
	case *kmsg.DeleteTopicsResponse:
		for i := range r.Topics {
			codes = append(codes, &r.Topics[i].ErrorCode)
		}
	case *kmsg.CreatePartitionsResponse:
		for i := range r.Topics {
			codes = append(codes, &r.Topics[i].ErrorCode)
		}
	}
	return codes
}

// beforeChange holds a request up while the client's quota for changes of topics is used up, for ms milliseconds at
// most. This is for clients that are too old for THROTTLING_QUOTA_EXCEEDED: newer ones are refused with it instead.
func (s *service) beforeChange(r *request, ms int32) {
	if r.version >= strictSince[r.key] {
		return
	}
	if d := s.broker.Throttled(api.UsesMutations); d > 0 {
		server.Pause(s.stopping, min(d, time.Duration(max(ms, 0))*time.Millisecond, changeWait))
	}
}
