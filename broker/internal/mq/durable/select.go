package durable

import (
	"context"
	"errors"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/proto/record"
)

// picker shows records to an mq.Picker as messages.
type picker struct {
	mq.Picker
	store    *store
	accepted map[record.Offset]*mq.Message
}

func (p *picker) Pick(r *record.Record) (bool, any) {
	m := p.store.message(r)
	accepted, label := p.Picker.Pick(int64(r.Offset), m)
	if accepted {
		p.accepted[r.Offset] = m
	}
	return accepted, label
}

func (s *store) Select(ctx context.Context, by mq.Picker, limit, maxBytes int, wait bool) ([]mq.Delivery, error) {
	if err := s.term.Err(); err != nil {
		return nil, s.route.Error(err, nil)
	}
	p := &picker{Picker: by, store: s, accepted: map[record.Offset]*mq.Message{}}
	req := queue.TakeRequest{Group: s.queue.Subscription, Max: limit, MaxBytes: maxBytes, Lock: queue.UntilSettled}
	got, err := s.service.Select(ctx, req, p, wait)
	if err != nil && !errors.Is(err, ctx.Err()) {
		s.abandon()
	}
	out := make([]mq.Delivery, len(got))
	for i := range got {
		m := p.accepted[got[i].Offset]
		out[i] = mq.Delivery{Token: s.token(got[i].Offset, got[i].Turn), Message: m, Count: int(got[i].Count), Size: m.Size()}
	}
	return out, s.route.Error(err, nil)
}

func (s *store) Scan(ctx context.Context, from int64, visit func(mq.Delivery) bool) (int64, bool, error) {
	next, end, err := s.group().Scan(ctx, record.Offset(from), func(r *record.Record, count int) bool {
		m := s.message(r)
		return visit(mq.Delivery{Token: s.token(r.Offset, 0), Message: m, Count: count, Size: m.Size()})
	})
	return int64(next), end, s.route.Error(err, nil)
}
