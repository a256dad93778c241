package delivery

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// WindowOptions configure a Window. K is the name by which a protocol's clients settle a message.
type WindowOptions[K comparable] struct {
	// Key names a message. It is required, and must return the same name whenever it is called for one delivery.
	Key func(*api.Delivery) K
	// MaxMessages and MaxBytes bound the unsettled messages; 0 or less is no limit. Keys and values count as bytes. The
	// last message may exceed MaxBytes.
	MaxMessages, MaxBytes int
	// KeepExpired is the size up to which a window that is not full remembers messages with expired locks. Default
	// api.MaxReceive.
	KeepExpired int
	// Index, if set, finds this window's messages until Close.
	Index *Index[K]
	// Leaders, if set, is asked about the locks of a full window. It is for clients that may settle at any broker.
	Leaders api.Broker
}

// Window tracks the messages of one queue that a client has not settled. As Credit, it is a prefetch limit: a message
// counts until it is settled or its lock expires. Window is safe for concurrent use.
type Window[K comparable] struct {
	opts  WindowOptions[K]
	freed signal

	// Only the goroutine of Push uses these.
	pollAt    time.Time
	pollEvery time.Duration

	mu       *sync.Mutex // shared with the Index, if there is one
	messages map[K]Unsettled
	bytes    int
	sweepAt  int // above this size, Spend forgets expired messages
}

// Unsettled is a message in a Window.
type Unsettled struct {
	Token   api.MessageToken
	Renewed bool // its lock is known to have been extended
	bytes   int
	until   time.Time
}

// Bytes is the size of the message's key and value.
func (m Unsettled) Bytes() int { return m.bytes }

// NewWindow returns an empty Window.
func NewWindow[K comparable](opts WindowOptions[K]) *Window[K] {
	opts.KeepExpired = cmp.Or(opts.KeepExpired, api.MaxReceive)
	w := &Window[K]{opts: opts, freed: make(signal, 1), mu: new(sync.Mutex), messages: map[K]Unsettled{},
		sweepAt: opts.KeepExpired}
	if opts.Index != nil {
		w.mu = &opts.Index.mu
	}
	return w
}

// Spend implements Credit. A message replaces an earlier delivery with the same name.
func (w *Window[K]) Spend(messages []api.Delivery) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.messages) > w.sweepAt { // a window without limits is never full, so limit does not sweep it
		w.expire()
		w.sweepAt = 2*len(w.messages) + w.opts.KeepExpired
	}
	for i := range messages {
		d := &messages[i]
		key, m := w.opts.Key(d), Unsettled{Token: d.Token, bytes: len(d.Key) + len(d.Value), until: d.Until}
		if w.opts.Index != nil {
			w.opts.Index.assign(key, w)
		}
		w.bytes += m.bytes - w.messages[key].bytes
		w.messages[key] = m
	}
}

func (w *Window[K]) refund(messages []api.Delivery) {
	for i := range messages {
		w.Settled(w.opts.Key(&messages[i]), api.Settlement{Verb: api.SettleReturn})
	}
}

// Token returns the token of an unsettled message, or nil.
func (w *Window[K]) Token(key K) api.MessageToken { return w.Get(key).Token }

// Get returns an unsettled message, or the zero value.
func (w *Window[K]) Get(key K) Unsettled {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.messages[key]
}

// Len returns the number of unsettled messages.
func (w *Window[K]) Len() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.messages)
}

// Lost is the settlement to record for a message whose lock is lost.
var Lost = api.Settlement{Verb: api.SettleRelease}

// Settled records a settlement that the queue has applied. SettleExtend keeps the message for s.Lock from now. Any
// other verb frees its credit.
func (w *Window[K]) Settled(key K, s api.Settlement) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.settled(key, s)
}

func (w *Window[K]) settled(key K, s api.Settlement) {
	switch m, ok := w.messages[key]; {
	case !ok:
	case s.Verb == api.SettleExtend:
		m.until, m.Renewed = time.Now().Add(s.Lock), true
		w.messages[key] = m
	default:
		w.remove(key, m)
		w.freed.raise()
	}
}

func (w *Window[K]) remove(key K, m Unsettled) {
	w.bytes -= m.bytes
	delete(w.messages, key)
	if w.opts.Index != nil {
		delete(w.opts.Index.windows, key)
	}
}

// expire forgets the messages whose locks have expired, and returns when the next lock expires.
func (w *Window[K]) expire() (next time.Time) {
	now := time.Now()
	for key, m := range w.messages {
		if !m.until.After(now) {
			w.remove(key, m)
		} else if next.IsZero() || m.until.Before(next) {
			next = m.until
		}
	}
	return next
}

func (w *Window[K]) full() bool {
	o := &w.opts
	return o.MaxMessages > 0 && len(w.messages) >= o.MaxMessages || o.MaxBytes > 0 && w.bytes >= o.MaxBytes
}

func (w *Window[K]) limit(ctx context.Context, req *api.ReceiveRequest) bool {
	if w.opts.Leaders != nil {
		w.poll(ctx, req.QueueRef)
	}
	expiry, ok := w.tryLimit(req)
	if !ok {
		if w.opts.Leaders != nil && w.pollAt.Before(expiry) {
			expiry = w.pollAt
		}
		wait(ctx, time.After(time.Until(expiry)), w.freed)
	}
	return ok
}

// receiveBytes is the default of api.ReceiveRequest.MaxBytes.
const receiveBytes = 1 << 20

// tryLimit reduces a request to the credit. If the window is full, it returns when the next lock expires.
func (w *Window[K]) tryLimit(req *api.ReceiveRequest) (expiry time.Time, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.full() {
		if expiry = w.expire(); w.full() {
			return expiry, false
		}
	}
	if w.opts.MaxMessages > 0 {
		req.Max = min(req.Max, w.opts.MaxMessages-len(w.messages))
	}
	if w.opts.MaxBytes > 0 {
		req.MaxBytes = min(cmp.Or(req.MaxBytes, receiveBytes), w.opts.MaxBytes-w.bytes)
	}
	return expiry, true
}

// Close empties the window and returns its messages, for Requeue.
func (w *Window[K]) Close() (left []Unsettled) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key, m := range w.messages {
		left = append(left, m)
		w.remove(key, m)
	}
	return left
}

// Index finds the Window of a message, for protocols whose clients settle outside the stream that delivered it. For
// messages that are settled at another broker, see WindowOptions.Leaders.
type Index[K comparable] struct {
	mu      sync.Mutex // also guards the windows
	windows map[K]*Window[K]
}

// NewIndex returns an empty Index.
func NewIndex[K comparable]() *Index[K] { return &Index[K]{windows: map[K]*Window[K]{}} }

// Settled calls Settled of the message's window, if it has one.
func (x *Index[K]) Settled(key K, s api.Settlement) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if w := x.windows[key]; w != nil {
		w.settled(key, s)
	}
}

func (x *Index[K]) assign(key K, w *Window[K]) {
	if previous := x.windows[key]; previous != nil {
		previous.settled(key, Lost)
	}
	x.windows[key] = w
}
