package batching

import "time"

const (
	// The step in which recent traffic moves on is from window to windowMax. Recent traffic covers one to two windows.
	window, windowMax = 500 * time.Millisecond, 3 * time.Second
	// smallBytes is half of the Java client's default batch.size, so its full batches are not small.
	smallBytes = 8 << 10
	// smallRateMin is how many small batches per second count as many.
	smallRateMin = 50
	// Pauses have helped if they multiply the size of batches by growthMin, and the throughput by rateKeptMin.
	growthMin, rateKeptMin = 1.5, 0.9
	backloggedRateKeptMin  = 0.6
)

// Request describes the batches of one produce request.
type Request struct {
	// ReservesBatches says that the client reserves the full size of each batch, as Kafka's Java client does.
	ReservesBatches bool

	batches, small, bytes int64
}

// Add counts a batch of a size in bytes.
func (r *Request) Add(bytes int) {
	r.batches++
	r.bytes += int64(bytes)
	if bytes < smallBytes {
		r.small++
	}
}

// traffic has the counters of a connection at a time, or their growth during a span.
type traffic struct {
	at   time.Time
	span time.Duration

	batches, small, bytes int64
	// overlapping requests have arrived while another had no response.
	requests, overlapping, responses int64
	latency                          time.Duration // the sum for all responses
}

func (t *traffic) addRequest(r Request, overlapping bool) {
	t.requests++
	t.batches += r.batches
	t.small += r.small
	t.bytes += r.bytes
	if overlapping {
		t.overlapping++
	}
}

func (t *traffic) addResponse(latency time.Duration) {
	t.responses++
	t.latency += latency
}

// since returns what was added to an earlier copy. Its span is at least a window, so a short burst is no high rate.
func (t traffic) since(earlier traffic) traffic {
	return traffic{
		span:        max(t.at.Sub(earlier.at), window),
		batches:     t.batches - earlier.batches,
		small:       t.small - earlier.small,
		bytes:       t.bytes - earlier.bytes,
		requests:    t.requests - earlier.requests,
		overlapping: t.overlapping - earlier.overlapping,
		responses:   t.responses - earlier.responses,
		latency:     t.latency - earlier.latency,
	}
}

// rate is in bytes per second.
func (t traffic) rate() float64 { return float64(t.bytes) / t.span.Seconds() }

func (t traffic) batchBytes() float64 { return float64(t.bytes) / float64(max(t.batches, 1)) }

func (t traffic) meanLatency() time.Duration { return t.latency / time.Duration(max(t.responses, 1)) }

// manySmallBatches also requires that a quarter of the batches are small.
func (t traffic) manySmallBatches() bool {
	return float64(t.small) >= smallRateMin*t.span.Seconds() && 4*t.small >= t.batches
}

func (t traffic) pipelined() bool { return 2*t.overlapping >= t.requests }

// betterThan is lenient with a backlogged connection. Its requests come in bursts, so before is a rough sample.
func (t traffic) betterThan(before traffic, backlogged bool) bool {
	grown := t.batchBytes() >= growthMin*before.batchBytes()
	if backlogged {
		return (grown || t.batchBytes() >= smallBytes) && t.rate() >= backloggedRateKeptMin*before.rate()
	}
	return grown && t.rate() >= rateKeptMin*before.rate()
}
