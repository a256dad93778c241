package mqmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/dispatch"
)

// withoutStreams is the dispatcher's directory. A stream has no home, so it is a missing queue there.
type withoutStreams struct{ dispatch.Directory }

// isStream is the error of withoutStreams for a stream.
type isStream struct {
	error
	stream *mq.Queue
}

func (e isStream) Unwrap() error { return e.error }

func (d withoutStreams) Queue(ctx context.Context, name mq.Name) (*mq.Queue, error) {
	q, err := d.Directory.Queue(ctx, name)
	if err == nil && q.Stream {
		return nil, isStream{mq.Refuse(mq.NotFound, "queue '%s' is a stream: %s", name.Name, mq.AsQueueHint(q.Topic)), q}
	}
	return q, err
}

// Statuses asks the dispatcher about queues, and package stream about streams.
func (h *homes) Statuses(ctx context.Context, all []*mq.Queue, asker mq.Owner, use bool) []mq.QueueStatus {
	var queues, streams []*mq.Queue
	for _, q := range all {
		if q.Stream {
			streams = append(streams, q)
		} else {
			queues = append(queues, q)
		}
	}
	ofQueues := h.Homes.Statuses(ctx, queues, asker, use)
	if len(streams) == 0 {
		return ofQueues
	}
	ofStreams := h.streams.Statuses(ctx, streams)
	out := make([]mq.QueueStatus, len(all))
	for i, q := range all {
		if q.Stream {
			out[i], ofStreams = ofStreams[0], ofStreams[1:]
		} else {
			out[i], ofQueues = ofQueues[0], ofQueues[1:]
		}
	}
	return out
}
