package mqmodule

import (
	"context"
	"errors"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/dispatch"
	"github.com/flotilla-log/flotilla/broker/internal/mq/stream"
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
		return nil, isStream{mq.Refuse(mq.NotFound, "queue '%s' is a stream", name.Name), q}
	}
	return q, err
}

// consuming passes the requests that the dispatcher has refused with isStream to package stream. Ordinary queues are
// thus looked up only once.
type consuming struct {
	queues    mq.Consuming
	streams   *stream.Service
	directory mq.Directory
}

func (c consuming) Consume(ctx context.Context, req mq.Consume) (mq.Consumer, error) {
	if req.Stream != nil && req.Stream.Required {
		q, err := c.directory.Queue(ctx, req.Queue)
		if err == nil {
			err = req.Checks.CheckSource(q.Source())
		}
		if err != nil {
			return nil, err
		}
		if !q.Stream {
			return nil, mq.Refuse(mq.PreconditionFailed, "invalid arg '%s' or '%s' for queue '%s': it is not a stream",
				mq.StreamOffsetHeader, mq.StreamFilterArgument, q.Name.Name)
		}
		return c.streams.Consume(ctx, q, req)
	}
	consumer, err := c.queues.Consume(ctx, req)
	q, err := streamOf(err, req.Checks)
	if q != nil {
		return c.streams.Consume(ctx, q, req)
	}
	return consumer, err
}

func (c consuming) GetMessage(ctx context.Context, req mq.GetMessage) (mq.Got, error) {
	got, err := c.queues.GetMessage(ctx, req)
	return got, refuseStream(err, req.Checks, "basic.get")
}

func (c consuming) PurgeReady(ctx context.Context, req mq.PurgeReady) (int64, error) {
	purged, err := c.queues.PurgeReady(ctx, req)
	return purged, refuseStream(err, req.Checks, "queue.purge")
}

func (c consuming) BrowseQueue(ctx context.Context, req mq.Browse) (mq.Page, error) {
	page, err := c.queues.BrowseQueue(ctx, req)
	return page, refuseStream(err, req.Checks, "browsing")
}

// streamOf returns the stream in an error of the dispatcher, if the caller may use it. It returns other errors as they
// are.
func streamOf(err error, checks mq.Checks) (*mq.Queue, error) {
	found, ok := errors.AsType[isStream](err)
	if !ok {
		return nil, err
	}
	if err := checks.CheckSource(found.stream.Source()); err != nil {
		return nil, err
	}
	return found.stream, nil
}

func refuseStream(err error, checks mq.Checks, what string) error {
	q, err := streamOf(err, checks)
	if q != nil {
		return stream.Unsupported(q, mq.NotImplemented, what)
	}
	return err
}

func (h *homes) Release(owner mq.Owner) {
	h.streams.Release(owner)
	h.Homes.Release(owner)
}

func (h *homes) ConsumesFromCluster(owner mq.Owner) bool {
	return h.streams.Consumes(owner) || h.Homes.ConsumesFromCluster(owner)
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
