package links

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
)

// advancesMax bounds the positions of one partition that an ordinary round moves forward. Each takes a write, and at
// the source all idle subscriptions advance with each record.
const advancesMax = 2000

// urgentPositions keeps the longest advances of each partition. A position that lags causes only redeliveries. One that
// is missing or ahead could skip messages, so it is always kept.
func urgentPositions(
	views survey, positions []mirror.QueuePosition, matches func(string) bool,
) (out []mirror.QueuePosition) {
	type advance struct {
		index int
		by    int64
	}
	var advances []advance
	for i, p := range positions {
		v := views[p.TopicPartition]
		have, begun := v.Queues[p.Subscription]
		if by := min(p.Offset, v.Status.End) - int64(have); !begun || by < 0 || p.Subscription == "" {
			out = append(out, p)
		} else if by > 0 && matches(p.Subscription) {
			advances = append(advances, advance{i, by})
		}
	}
	slices.SortFunc(advances, func(a, b advance) int { return cmp.Compare(b.by, a.by) })
	taken := map[api.TopicPartition]int{}
	for _, a := range advances {
		p := positions[a.index]
		if taken[p.TopicPartition]++; taken[p.TopicPartition] <= advancesMax {
			out = append(out, p)
		}
	}
	return out
}
