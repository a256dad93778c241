package fanout

import (
	"cmp"
	"context"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	decodedBytesMax = 64 << 20
	readBytes       = 64 << 10
	cacheBytes      = 8 << 20
)

func (h *Hub) walk(source *rules.Source, read *api.FetchResult, visit func(*record.Record)) {
	batches, err := record.Visible(read.Batches, read.Aborted)
	for _, b := range batches {
		err = cmp.Or(err, record.Walk(b, decodedBytesMax, func(r *record.Record) error {
			visit(r)
			return nil
		}))
	}
	if err != nil {
		h.cfg.Unreadable(source, err)
	}
}

// decode returns nil for an MQTT message whose rule was removed: under another name, other ACLs would apply to it.
func decode(source *rules.Source, r *record.Record, name string) *mqtt.Message {
	m := mqtt.FromRecord(r, name)
	if mqtt.Copied(r, tenancy.Local(source.Topic)) { // these fields describe the publication of the original
		m.ClientID, m.QoS, m.Retain = "", 1, false
		m.UTF8 = m.UTF8 && utf8.Valid(m.Payload)
	}
	if source.Named != "" {
		m.Retain = false
		if m.ClientID == "" { // no MQTT client has chosen a QoS, so the subscription's applies
			m.QoS = 2
		}
		return m
	}
	if m.ClientID == "" || name == string(r.Key) {
		return m
	}
	return nil
}

// cache has the messages around those that Read returned lately.
type cache struct {
	turn     chan struct{} // guards the rest, and is held during a fetch so that callers share it
	messages map[state.Ref]*mqtt.Message
	bytes    int
}

// Read returns one message, or nil if the log no longer has it. It retries until ctx ends.
func (h *Hub) Read(ctx context.Context, source *rules.Source, offset record.Offset) (*mqtt.Message, error) {
	for {
		if m, ok := h.tryRead(ctx, source, offset); ok {
			return m, nil
		}
		if !wake.Pause(ctx, retryPause) {
			return nil, ctx.Err()
		}
	}
}

func (h *Hub) tryRead(ctx context.Context, source *rules.Source, offset record.Offset) (*mqtt.Message, bool) {
	c, at := &h.cache, state.Ref{Partition: source.ID, Offset: offset}
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return nil, false
	}
	if m := c.messages[at]; m != nil {
		return m, true
	}
	read := h.cfg.Log.Fetch(ctx, source, offset, readBytes, 0)
	if read.Err != nil || read.Next <= offset {
		return nil, logStart(read.Err) > offset
	}
	if c.messages == nil || c.bytes > cacheBytes*3/4 {
		c.messages, c.bytes = map[state.Ref]*mqtt.Message{}, 0
	}
	h.walk(source, &read, func(r *record.Record) {
		ref := state.Ref{Partition: source.ID, Offset: r.Offset}
		if c.messages[ref] == nil && (ref == at || c.bytes < cacheBytes && r.Offset > offset-mqtt.MaxInFlight) {
			c.messages[ref] = decode(source, r, source.Name(r.Key))
			c.bytes += state.MessageBytes(c.messages[ref])
		}
	})
	return c.messages[at], true
}

// DropCache frees the memory of Read, unless a call is under way.
func (h *Hub) DropCache() {
	select {
	case h.cache.turn <- struct{}{}:
		h.cache.messages = nil
		<-h.cache.turn
	default:
	}
}
