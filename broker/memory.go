package broker

import "github.com/flotilla-log/flotilla/broker/internal/base/memlimit"

// FitMemory sets Memory.LimitBytes, and replaces the budgets in Memory and Compaction with shares of the limit. A limit
// of 0 changes nothing. Go's memory limit belongs to the process, so the caller sets it.
func (c *Config) FitMemory(limitBytes int64) {
	if limitBytes <= 0 {
		return
	}
	p, m := memlimit.For(limitBytes), &c.Memory
	m.LimitBytes, m.RequestBytes, m.TailCacheBytes, m.FetchBytes = limitBytes, p.Requests, p.TailCache, int(p.Fetch)
	m.InflightBytes = p.Inflight // a larger batch takes all of it
	c.Compaction.MemoryBytes = p.Compaction
}

// plan sizes the buffers that have no field in Config.
func (b *Broker) plan() memlimit.Plan {
	p := memlimit.For(b.cfg.Memory.LimitBytes)
	p.Total = b.memoryTotal
	return p
}
