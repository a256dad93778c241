package client

import "sync/atomic"

// FreedBatches is how often memory of batches came back.
var FreedBatches atomic.Int64

// Used is how much of the producer's buffer is taken, in bytes.
func (p *Producer) Used() int64 { return p.cfg.bufferBytes - p.memory.free.Load() }

// RestartAppends has the effect of n appends to a partition whose outcomes are unknown.
func (p *Producer) RestartAppends(tp TopicPartition, n int) error {
	a, err := p.appender(tp)
	for i := 0; i < n && err == nil; i++ {
		a.restart()
	}
	return err
}

// In all tests, memory of batches that has come back holds nothing of them any more.
func init() {
	onFree = func(b []byte) {
		FreedBatches.Add(1)
		for n := copy(b, "\xDB"); n > 0 && n < len(b); n *= 2 {
			copy(b[n:], b[:n])
		}
	}
}
