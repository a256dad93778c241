package server

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

const (
	// heldMax limits a Holding, in bytes.
	heldMax = 128 << 20
	// heldFree is the part of a Holding that bypasses the Budget of a server without a memory limit.
	heldFree = 128 << 10
)

// Holding accounts for the partly received messages and the open transactions of a connection. It belongs to the
// goroutine that reads.
type Holding struct {
	Server *Server

	share    *Budget // nil before the login
	held     int64
	reserved int64         // the part of held that is charged to the Budget
	waited   time.Duration // for the client, since memory was last returned to the Budget
}

// UseShareOf moves a Holding that has reserved nothing to the share of a user, and reports whether it has.
func (h *Holding) UseShareOf(who api.Principal) bool {
	if h.reserved > 0 {
		return false
	}
	h.share = h.Server.Memory.ShareOf(who)
	return true
}

func (h *Holding) budget() *Budget { return cmp.Or(h.share, h.Server.Memory) }

func (h *Holding) charge(held int64) int64 {
	free := int64(heldFree)
	if h.Server.Limited() {
		free = SmallRequest
	}
	return h.budget().Clamp(max(held-free, 0))
}

// Held is the number of bytes held.
func (h *Holding) Held() int64 { return h.held }

// Fits reports whether n more bytes are within the limit of a connection.
func (h *Holding) Fits(n int64) (limit int64, ok bool) {
	limit = h.budget().Clamp(heldMax)
	return limit, h.held == 0 || h.held+n <= limit
}

// Hold waits until n more bytes may be in memory. It reports a long wait to blocked, and its end with an empty reason.
func (h *Holding) Hold(ctx context.Context, n int64, blocked func(reason string)) error {
	budget, more := h.budget(), h.charge(h.held+n)-h.reserved
	if budget.reserveMore(ctx, h.reserved, more, HoldMax) != nil {
		blocked("low on memory")
		defer blocked("")
		for budget.reserveMore(ctx, h.reserved, more, StallTimeout) != nil {
			if h.reserved > 0 || ctx.Err() != nil { // others may be waiting for what this connection has
				return ErrNoMemory
			}
		}
	}
	h.held, h.reserved = h.held+n, h.reserved+more
	return nil
}

// Release undoes Hold.
func (h *Holding) Release(n int64) {
	h.held -= n
	if keep := h.charge(h.held); keep < h.reserved {
		h.budget().Release(h.reserved - keep)
		h.reserved, h.waited = keep, 0
	}
}

// EvictIfSlow disconnects a client that is slow to use its reservation while others wait. It covers one wait for the
// client, so that the broker's own backpressure does not count.
func (h *Holding) EvictIfSlow(conn io.Closer) (done func()) {
	if h.reserved == 0 {
		return func() {}
	}
	began, stop := time.Now(), h.budget().Evict(conn, TransferTime(h.reserved)-h.waited)
	return func() {
		stop()
		h.waited += time.Since(began)
	}
}
