package dispatch

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/wire"
)

var methodBrowse = calls.Method[browseRequest, browseReply]{
	Number: peercall.MessagingBrowse,
	Request: func(f *calls.Fields, r *browseRequest) {
		queueIDFields(f, &r.queue)
		calls.String(f, &r.selector)
		calls.Int(f, &r.from)
	},
	Response: func(f *calls.Fields, r *browseReply) {
		calls.List(f, &r.deliveries, calls.Bytes)
		calls.Int(f, &r.next)
		calls.Bool(f, &r.end)
	},
}

type browseRequest struct {
	queue    mq.QueueID
	selector string
	from     int64
}

type browseReply struct {
	deliveries [][]byte
	next       int64
	end        bool
}

// BrowseQueue implements mq.Consuming.
func (d *Dispatcher) BrowseQueue(ctx context.Context, req mq.Browse) (page mq.Page, err error) {
	if err := d.checkSelector(req.Selector); err != nil {
		return page, err
	}
	ctx, cancel := d.route.Deadline(ctx)
	defer cancel()
	q, err := d.find(ctx, req.Queue, req.Owner, req.Checks)
	if err != nil {
		return page, err
	}
	at, partitions := mq.TokenAt(max(req.From, 0)), d.partitions(q)
	if at.Partition >= partitions {
		return mq.Page{Next: req.From, End: true}, nil
	}
	part := q.Part(at.Partition)
	err = d.atHome(ctx, part, func(ctx context.Context, to raft.ServerAddress) (err error) {
		page, err = d.browse(ctx, to, browseRequest{part.ID, req.Selector, at.Offset})
		return err
	})
	at.Offset = page.Next
	if page.End && at.Partition+1 < partitions {
		at, page.End = mq.Token{Partition: at.Partition + 1}, false
	}
	page.Messages, page.Next = forClients(q, page.Messages), at.Position()
	return page, err
}

func (d *Dispatcher) checkSelector(text string) error {
	s, err := mq.ParseSelector(text)
	if err == nil {
		err = mq.RequireSyntax(s, d.route.Level)
	}
	if err == nil {
		err = mq.RequireIdentifiers(s, d.route.Level)
	}
	if err != nil {
		return err
	}
	return mq.RequireJMS(d.route.Level)
}

func (d *Dispatcher) browse(ctx context.Context, to raft.ServerAddress, req browseRequest) (mq.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, d.route.CallTimeout)
	defer cancel()
	reply, err := methodBrowse.Call(ctx, d.route.Peers, to, req)
	if err != nil {
		return mq.Page{}, d.route.CallError(err, nil)
	}
	page := mq.Page{Next: reply.next, End: reply.end}
	for _, b := range reply.deliveries {
		r := wire.NewReader(b)
		page.Messages = append(page.Messages, readDelivery(&r))
		if err := r.End(); err != nil {
			return mq.Page{}, d.route.CallError(err, nil)
		}
	}
	return page, nil
}

func (d *Dispatcher) onBrowse(ctx context.Context, req browseRequest) (reply browseReply, err error) {
	s, err := mq.ParseSelector(req.selector)
	if err != nil {
		return reply, err
	}
	h := d.homeOf(req.queue)
	if h == nil || !h.await(ctx, func() <-chan struct{} { return h.opened }) {
		return reply, d.errNotHome()
	}
	if err := d.reading.Acquire(ctx, takeBytes); err != nil {
		return reply, err
	}
	defer d.reading.Release(takeBytes)
	bytes, began := 0, time.Now()
	reply.next, reply.end, err = h.store.Scan(ctx, req.from, func(found mq.Delivery) bool {
		if matches, _ := s.MatchesWithin(found.Message.Identifier, messageSteps); matches {
			reply.deliveries, bytes = append(reply.deliveries, putDelivery(nil, found)), bytes+found.Size
		}
		return len(reply.deliveries) < pageMax && bytes < pageBytes && time.Since(began) < d.route.CallTimeout/4
	})
	return reply, err
}
