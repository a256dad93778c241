package pulsar

import (
	"context"

	"github.com/flotilla-log/flotilla/proto/record"
)

// setDeduplication applies the topic's policy to a producer that has no append in flight.
func (w *pipeline) setDeduplication(on bool) error {
	h := w.topic.history
	w.stopDeduplicating()
	if !on {
		return h.forget(w.ctx, w.name)
	}
	w.resets = h.resets.Load()
	progress, err := h.attach(w.ctx, w.conn.server, w.name)
	if err == nil {
		w.deduplicates, w.progress, w.unpacker.Extra = true, progress, []record.HeaderField{h.tag}
	}
	return err
}

func (w *pipeline) stopDeduplicating() {
	if w.deduplicates {
		w.topic.history.detach()
		w.deduplicates, w.unpacker.Extra = false, nil
	}
}

// policyChanged is also true if deduplication was turned off and on again while the producer was idle.
func (w *pipeline) policyChanged() bool {
	on := w.target.DeduplicatesNow(&w.policy)
	return on != w.deduplicates || on && w.resets != w.topic.history.resets.Load()
}

// followDeduplication takes one step toward a changed policy. The flights under the former policy land first.
func (w *pipeline) followDeduplication() {
	if len(w.flights) > 0 {
		w.land()
	} else if err := w.setDeduplication(w.target.DeduplicatesNow(&w.policy)); err != nil {
		w.fail(err)
	}
}

// forget drops the sequence ID of a producer that sends without deduplication. Such a producer may begin again at 0.
// If deduplication were then turned on, the old sequence ID would make its new messages count as duplicates.
func (h *history) forget(ctx context.Context, name string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next >= 0 {
		if err := h.refresh(ctx); err != nil {
			return err
		}
	}
	if _, known := h.producers[name]; known {
		delete(h.producers, name)
		h.silence.unsaved = true
	}
	if !h.silence.unsaved {
		return nil
	}
	err := h.save(ctx)
	h.silence.unsaved = err != nil
	return err
}
