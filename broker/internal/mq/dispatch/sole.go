package dispatch

import (
	"cmp"
	"slices"
	"time"
)

// soles holds the consumers with ConsumerInfo.Sole.
type soles struct {
	contenders []*member
	sole       *member   // the only one that gets messages; it may have ended
	soleEnded  time.Time // or zero
	reserved   bool      // there are contenders, or sole is not nil
	// shared says that new contenders wait for an owner that may not exist, and that the other consumers continue.
	shared bool
}

func (s *soles) excludes(m *member) bool {
	return s.reserved && m != s.sole && (m.info.Sole || !s.shared)
}

// chooseSole selects the oldest contender. As with a single active consumer, the next one waits until its predecessor
// has settled its messages.
func (h *home) chooseSole() {
	if !h.reserved && len(h.contenders) == 0 {
		return
	}
	if m := h.sole; m != nil && m.phase == ended && len(m.held) > 0 {
		h.soleEnded = cmp.Or(h.soleEnded, time.Now())
		if time.Since(h.soleEnded) < handoverWait {
			return
		}
	}
	h.contenders = slices.DeleteFunc(h.contenders, func(m *member) bool { return m.phase != consuming })
	var oldest *member
	reserved := len(h.contenders) > 0
	if reserved && !h.recovering() && (h.sole != nil || !h.ownerMayLinger()) {
		oldest = slices.MinFunc(h.contenders, func(a, b *member) int { return cmp.Compare(a.rank, b.rank) })
	}
	if oldest != nil {
		h.announceSole(oldest)
	}
	stoodBy := func(m *member) bool { return m.reattached } // so the previous home had an owner
	shared := oldest == nil && !h.recovering() && !slices.ContainsFunc(h.contenders, stoodBy)
	if oldest != h.sole || reserved != h.reserved || shared != h.shared {
		h.sole, h.reserved, h.shared, h.soleEnded = oldest, reserved, shared, time.Time{}
		for _, m := range h.consuming() {
			h.refresh(m)
		}
	}
}

// announceSole tells the contenders which of them is active, so that a later home recognises it.
func (h *home) announceSole(sole *member) {
	for _, m := range h.contenders {
		if m.info.Active != (m == sole) {
			m.info.Active = m == sole
			m.announce()
		}
	}
}

// standsBy reports whether a member gets no messages for as long as another consumer stays.
func (h *home) standsBy(m *member) bool {
	other := func(first *member) bool { return first != nil && first != m && first.phase == consuming }
	return other(h.sole) || h.queue.Settings.SingleActive && (other(h.active) || h.outranked)
}
