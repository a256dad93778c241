package replicas

import "fmt"

// blockedFreeShare says when a blocked log matters for the disk: it keeps at least the free space divided by this.
const blockedFreeShare = 4

// RetentionWarning names the old message for which a replica fills the disk with settled ones. It is usually empty.
func (h *Replica) RetentionWarning() string {
	r := h.Open()
	if r == nil {
		return ""
	}
	oldest, bytes := r.RetentionBlocked()
	if bytes == 0 {
		return ""
	}
	free, err := h.m.FreeBytes()
	if err != nil || bytes < free/blockedFreeShare {
		return ""
	}
	return fmt.Sprintf("%s/%d keeps %d MiB beyond its retention, because the message at "+
		"offset %d is not acknowledged; broker %d has %d MiB free",
		h.TP.Topic, h.TP.Partition, bytes>>20, oldest, h.m.cfg.ID, free>>20)
}
