package memlimit

const (
	// heldShare is the bytes of the limit for each held message. Its lock takes about 1/20 of that in each replica.
	heldShare = 4 * kib
	// heldMin applies under any limit. heldMax keeps a consumer's tokens within one call between brokers.
	heldMin, heldMax = 65535, 1 << 20
)

// HeldMessages is how many unsettled messages a consumer without a prefetch limit may hold under a memory limit, which
// may be 0.
func HeldMessages(limit int64) int {
	if limit <= 0 {
		return heldMax
	}
	return int(min(max(limit/heldShare, heldMin), heldMax))
}
