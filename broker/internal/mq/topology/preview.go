package topology

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// Explain implements mq.Directory.
func (t *Topology) Explain(
	ctx context.Context, vhost string, m *mq.Message, internal bool, p *mq.Preview,
) ([]mq.Destination, mq.Passage, error) {
	return t.trace(ctx, vhost, m, internal, nil, walkOptions{preview: p})
}

// explain notes where the walk goes from an exchange whose candidates are final.
func (w *walk) explain(x *exchange) {
	add := func(h mq.Hop) {
		if len(w.preview.Hops) == mq.PreviewedMax {
			w.preview.Cut = true
			return
		}
		w.preview.Hops = append(w.preview.Hops, h)
	}
	for _, b := range w.candidates {
		add(mq.Hop{Source: x.Name.Name, Key: b.Key, Destination: b.Destination, ToExchange: b.ToExchange})
	}
	if len(w.candidates) == 0 && x.alternate != nil {
		add(mq.Hop{Source: x.Name.Name, Destination: *x.alternate, ToExchange: true, Alternate: true})
	}
}

// destination finds a queue for the default exchange. For a preview, it does not register a queue that was created
// through another protocol, and describes it by its topic instead.
func (w *walk) destination(ctx context.Context, name mq.Name) (queue, error) {
	t := w.topology
	if w.preview == nil {
		return t.findDestination(ctx, name)
	}
	q, err := t.lookup(ctx, name)
	if err != nil {
		return q, err
	}
	stored := t.topicOf(name.Topic())
	switch {
	case q.Queue != nil || !adoptable(name) || t.isPlain(stored):
		return t.findDestination(ctx, name)
	case t.isQueue(stored):
		q.Queue = &mq.Queue{Topic: stored.Name, Origin: mq.OriginAdopted}
		q.Queue.Name = name
	}
	return q, nil
}
