package queue

import (
	"context"
	"sync"
	"time"
)

const (
	// demandGrace is how long a consumer with credit left counts as waiting between two calls of Await.
	demandGrace = 250 * time.Millisecond
	// demandBatch is the number of messages from which a full answer suggests that the consumer has more credit.
	demandBatch = 128
)

// demand records that a consumer has emptied the queue and waits for more. A message that arrives then goes straight
// to that consumer: under a Policy it neither expires nor counts against the length limit.
type demand struct {
	mu     sync.Mutex
	since  int64     // when the queue was last empty, Unix ms; 0: nobody waits
	until  time.Time // zero during Await
	credit int
}

func (d *demand) current() (since int64, credit int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.since == 0 || !d.until.IsZero() && time.Now().After(d.until) {
		return 0, 0
	}
	return d.since, d.credit
}

func (d *demand) begin(at time.Time, credit int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.since, d.until, d.credit = at.UnixMilli(), time.Time{}, credit
}

// served notes the answer to a request. A consumer that does not keep up stops waiting after demandGrace.
func (d *demand) served(req TakeRequest, began time.Time, got []Message) {
	bytes := 0
	for i := range got {
		bytes += sizeOf(&got[i].Record)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch n := len(got); {
	case n == 0, n == req.Max && n < demandBatch:
		d.since = 0
	case n < req.Max && bytes < req.MaxBytes:
		d.since, d.until, d.credit = began.UnixMilli(), time.Now().Add(demandGrace), req.Max-n
	case d.until.IsZero():
		d.until = time.Now().Add(demandGrace)
	}
}

// Await is Take for the queue's own group, but waits for the first message. It finishes a Take that has begun, so it
// may return messages after ctx has ended. Only one call may run at a time.
func (s *Service) Await(ctx context.Context, req TakeRequest) (got []Message, err error) {
	t, err := s.lead()
	if err != nil {
		return nil, err
	}
	var began time.Time
	defer func() { s.demand.served(req, began, got) }()
	for news := make(chan struct{}, 1); ; {
		if err := s.awaitReady(ctx, req, news); err != nil {
			s.Expect("", 0, req.Lock)
			return nil, err
		}
		began = time.Now()
		if got, err = s.Take(t.Context(), req); err != nil || len(got) > 0 {
			return got, err
		}
		time.Sleep(time.Millisecond) // Ready may count messages that cannot be delivered yet
	}
}

func (s *Service) awaitReady(ctx context.Context, req TakeRequest, news chan struct{}) error {
	for ctx.Err() == nil {
		cancel, began := s.Watch("", news), time.Now()
		n, next, err := s.Ready("")
		if err != nil || n > 0 {
			cancel()
			return err
		}
		if !s.crowded() {
			s.demand.begin(began, req.Max)
		}
		s.Expect("", req.Max, req.Lock)
		var due <-chan time.Time
		if !next.IsZero() && !pinned(next.UnixMilli()) {
			due = time.After(min(time.Until(next), tendEvery))
		}
		select {
		case <-news:
		case <-due:
		case <-ctx.Done():
		}
		cancel()
	}
	return ctx.Err()
}

// crowded says that the queue's own group has too many open messages to deliver new ones.
func (s *Service) crowded() (full bool) {
	settings := s.cfg.Settings("")
	s.cfg.Machine.view("", func(g *group, _ int64) { full = g.room(&settings) <= 0 })
	return full
}
