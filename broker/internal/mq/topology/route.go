package topology

import (
	"context"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// maxExtraKeys limits the routing keys in each of the headers CC and BCC.
const maxExtraKeys = 1000

// walk is the breadth-first search for one message's queues.
type walk struct {
	topology *Topology
	message  *mq.Message
	keys     []string
	out      []mq.Destination
	hops     []hop
	seen     map[any]struct{} // exchanges and queues

	// These describe the exchange that is being matched.
	delay    time.Duration
	matched  bool
	words    []string
	suffixes map[*trie]int // for a "#" node, the suffixes shorter than this have been tried

	// byName: the search has reached the default exchange, with this delay.
	byName      bool
	byNameDelay time.Duration
}

type hop struct {
	exchange *exchange
	delay    time.Duration
}

var walks = sync.Pool{New: func() any { return &walk{seen: map[any]struct{}{}, suffixes: map[*trie]int{}} }}

func (w *walk) release() {
	const maxReused = 256 // clearing a map takes time in proportion to its greatest size
	if len(w.seen) <= maxReused {
		clear(w.seen)
		*w = walk{keys: w.keys[:0], hops: w.hops[:0], words: w.words[:0], seen: w.seen, suffixes: w.suffixes}
		walks.Put(w)
	}
}

// Route implements mq.Directory.
func (t *Topology) Route(
	ctx context.Context, vhost string, m *mq.Message, internal bool, to []mq.Destination,
) ([]mq.Destination, error) {
	if m.Exchange != "" {
		if err := t.current(ctx); err != nil {
			return to, err
		}
	}
	return t.routeByCopy(ctx, vhost, m, internal, to)
}

func (t *Topology) routeByCopy(
	ctx context.Context, vhost string, m *mq.Message, internal bool, to []mq.Destination,
) ([]mq.Destination, error) {
	w := walks.Get().(*walk)
	defer w.release()
	w.topology, w.message, w.out, w.byName = t, m, to, m.Exchange == ""
	err := w.collectKeys()
	if err == nil && !w.byName {
		err = w.search(mq.Name{VHost: vhost, Name: m.Exchange}, internal)
	}
	if err == nil && w.byName {
		err = w.findByName(ctx, vhost, len(to))
	}
	if err != nil {
		return to, err
	}
	return w.out, nil
}

func (w *walk) collectKeys() error {
	w.keys = append(w.keys, w.message.RoutingKey)
	for _, header := range [...]string{"CC", "BCC"} {
		list, _ := w.message.Headers[header].([]any)
		for _, value := range list {
			key, ok := value.(string)
			if len(key) > mq.MaxName || len(list) > maxExtraKeys {
				return mq.Refuse(mq.PreconditionFailed, "the header %s may have %d routing keys of %d bytes each", header,
					maxExtraKeys, mq.MaxName)
			}
			if ok {
				w.keys = append(w.keys, key)
			}
		}
	}
	return nil
}

func (w *walk) search(start mq.Name, internal bool) error {
	w.topology.mu.RLock()
	defer w.topology.mu.RUnlock()
	if w.enter(start); len(w.hops) == 0 {
		return notFound("exchange", start)
	}
	if w.hops[0].exchange.Internal && !internal {
		return mq.Refuse(mq.AccessRefused, "cannot publish to internal %s", subject{"exchange", start})
	}
	for i := 0; i < len(w.hops); i++ {
		x := w.hops[i].exchange
		if w.delay, w.matched = w.hops[i].delay, false; x.Type == delayed {
			w.delay = delayOf(w.message)
		}
		if x.matcher.match(w); !w.matched && x.alternate != nil {
			w.enter(mq.Name{VHost: start.VHost, Name: *x.alternate})
		}
	}
	return nil
}

func (w *walk) follow(b *binding) {
	if !b.admits(w.message) {
		return
	}
	w.matched = true
	name := mq.Name{VHost: b.VHost, Name: b.Destination}
	if b.ToExchange {
		w.enter(name)
	} else if q := w.topology.queues[name].Queue; q != nil && w.first(q) {
		w.out = append(w.out, mq.Destination{Queue: q, Delay: w.delay})
	}
}

func (w *walk) enter(name mq.Name) {
	if name.Name == "" {
		w.byName, w.byNameDelay = true, w.delay
	} else if x := w.topology.exchanges[name]; x != nil && w.first(x) {
		w.hops = append(w.hops, hop{x, w.delay})
	}
}

func (w *walk) first(object any) bool {
	before := len(w.seen)
	w.seen[object] = struct{}{}
	return len(w.seen) > before
}

// findByName is the default exchange. The message's destinations begin at w.out[from].
func (w *walk) findByName(ctx context.Context, vhost string, from int) error {
	for _, key := range w.keys {
		q, err := w.topology.find(ctx, mq.Name{VHost: vhost, Name: key})
		if err != nil {
			return err
		}
		same := func(d mq.Destination) bool { return d.Queue.Name.Name == key }
		if q.Queue != nil && !slices.ContainsFunc(w.out[from:], same) {
			w.out = append(w.out, mq.Destination{Queue: q.Queue, Delay: w.byNameDelay})
		}
	}
	return nil
}

// delayOf reads the header x-delay, in milliseconds. An invalid value is no delay.
func delayOf(m *mq.Message) time.Duration {
	ms, err := strconv.ParseFloat(string(mq.Text(m.Headers["x-delay"])), 64)
	if err == nil && ms > 0 && ms <= math.MaxUint32 {
		return time.Duration(ms) * time.Millisecond
	}
	return 0
}
