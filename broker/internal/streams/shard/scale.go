package shard

const (
	// hotSamples and idleSamples are how many consecutive samples lead to a split and to a merge.
	hotSamples, idleSamples = 3, 90
	// idleLoad leaves a merged shard below a quarter of the load that would split it again.
	idleLoad = 1.0 / 8
)

// Trend counts for how many samples a shard has been hot or idle.
type Trend struct{ hot, idle int }

// Add returns the trend after a sample. A load of 1 or more is hot.
func (t Trend) Add(load float64) Trend {
	switch {
	case load >= 1:
		return Trend{hot: t.hot + 1}
	case load < idleLoad:
		return Trend{idle: t.idle + 1}
	}
	return Trend{}
}

// Scale splits hot shards and merges idle neighbours, within the stream's limits.
func (p *Plan) Scale(trend func(ID) Trend) {
	open := p.from.Open()
	count, used := len(open), len(p.from.where(func(s Shard) bool { return s.Partition != NoPartition }))
	for _, s := range open {
		// No split spreads a single hot key. The minimum width ends the attempts.
		wide := s.Last.minus(s.First).Compare(boundary(1, OpenMax)) >= 0
		if trend(s.ID).hot >= hotSamples && wide && count < OpenMax && used+2 <= PartitionsMax {
			p.split(s, s.Middle())
			count, used = count+1, used+2
		}
	}
	// A merge takes a partition too, so half of them are left for splits.
	for i := 0; i+1 < len(open) && count > OnDemandMin && used < PartitionsMax/2; i++ {
		if min(trend(open[i].ID).idle, trend(open[i+1].ID).idle) >= idleSamples {
			p.merge(open[i : i+2])
			count, used, i = count-1, used+1, i+1
		}
	}
}
