package kinesis

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/aws/smithy-go/eventstream"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
)

const (
	subscriptionLifetime = 5 * time.Minute
	// heartbeat is how often an idle subscription gets an event without records.
	heartbeat = 5 * time.Second
)

type subscribeRequest struct {
	ConsumerARN      string `is:"consumerARN"`
	ShardId          string `is:"name"`
	StartingPosition startingPosition
	DryRun           unsupported
}

// subscription is the response to SubscribeToShard.
type subscription struct {
	*call
	stream       *streams.Stream
	iterator     token
	begun, ended bool
	paid         ops.Paid
	memory       *server.Delivery // of the event that is being sent
}

// subscribeToShard ends the response normally at a retriable error. Clients then renew the subscription from their last
// continuation, as they do when its lifetime is over.
func (c *call) subscribeToShard(ctx context.Context, req *subscribeRequest) (err error) {
	name, s := parseARN(req.ConsumerARN), subscription{call: c}
	if s.stream, err = c.current(ctx, streamRef{StreamName: &name.stream}); err != nil {
		return err
	}
	if _, err = c.load(ctx, name); err != nil {
		return err
	}
	if s.iterator, err = c.seek(ctx, s.stream, req.ShardId, req.StartingPosition); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, subscriptionLifetime)
	defer cancel()
	defer context.AfterFunc(c.front.Stopping, cancel)()
	for wait := time.Duration(0); err == nil && !s.ended; wait = heartbeat {
		err = cmp.Or(s.step(ctx, wait), ctx.Err())
	}
	if !s.begun {
		return err
	}
	if err != nil && !kindOf(err).retriable() {
		_ = s.send("exception", string(kindOf(err)), toFault(err)) // the client may have gone
	}
	return nil
}

// step sends one event. The response begins after the first read, so that a refusal is an ordinary error.
func (s *subscription) step(ctx context.Context, wait time.Duration) (err error) {
	if pause := s.broker.Throttled(api.UsesFetch); s.begun && pause > 0 {
		if !server.Pause(ctx, min(pause, heartbeat)) {
			return ctx.Err()
		} else if pause > heartbeat {
			return s.sendRecords(object{"Records": []outputRecord{}, "MillisBehindLatest": pause.Milliseconds()})
		}
	}
	ctx, memory := s.front.Deliveries.BeginEncoded(ctx, s.eventBytes())
	defer memory.Close()
	memory.AllowShrinking()
	stream, got, err := s.read(ctx, &s.iterator, streams.ReadRequest{
		MaxRecords: readRecordsMax, MaxBytes: s.eventBytes(), MaxWait: wait, Paid: &s.paid,
	})
	if err != nil {
		return err
	}
	s.ended = got.Ended
	if !s.begun {
		s.begun = true
		s.w.Header().Set("Content-Type", "application/vnd.amazon.eventstream")
		s.w.Header().Set("X-Accel-Buffering", "no")
		if err := s.send("event", "initial-response", object{}); err != nil {
			return err
		}
	}
	s.memory = memory
	return s.sendRecords(s.recordsOf(stream, s.iterator.Shard, got))
}

func (s *subscription) sendRecords(event object) error {
	if !s.ended {
		event["ContinuationSequenceNumber"] = sequenceBefore(s.stream, s.iterator.Shard, s.iterator.Offset)
	}
	return s.send("event", "SubscribeToShardEvent", event)
}

func (s *subscription) send(messageType, name string, body any) (err error) {
	var m eventstream.Message
	if m.Payload, err = s.encoding.marshal(body); err != nil {
		return err
	}
	s.memory.Resize(2 * int64(len(m.Payload))) // the encoder makes a copy
	defer s.memory.Sending(server.ConnOf(s.r))()
	m.Headers.Set(":message-type", eventstream.StringValue(messageType))
	m.Headers.Set(":"+messageType+"-type", eventstream.StringValue(name))
	m.Headers.Set(":content-type", eventstream.StringValue(s.encoding.contentType))
	// A consumer stops reading while it processes records, and HTTP/2 applies the deadline between writes too.
	control := http.NewResponseController(s.w)
	_ = control.SetWriteDeadline(time.Now().Add(subscriptionLifetime)) // on a closed connection the write fails too
	return cmp.Or(eventstream.NewEncoder().Encode(server.CopyingWrites(s.w, s.r), m), control.Flush())
}
