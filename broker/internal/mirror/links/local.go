package links

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// localMirrors tracks the mirrored partitions that have a replica on one broker.
type localMirrors struct {
	broker     api.BrokerID
	seen       *metadata.State
	partitions map[string][]*metadata.Partition // by topic
	totals     map[string]int                   // the partitions of each link, on all brokers
}

func (l *localMirrors) follow(s *metadata.State) {
	if len(s.Mirrors) == 0 {
		*l = localMirrors{broker: l.broker}
		return
	}
	if l.seen == nil {
		l.partitions, l.totals = map[string][]*metadata.Partition{}, map[string]int{}
	}
	for before, after := range s.ChangedTopics(l.seen) {
		if before != nil && before.Mirror != nil {
			l.totals[before.Mirror.Link] -= len(before.Partitions)
			delete(l.partitions, before.Name)
		}
		if after == nil || after.Mirror == nil {
			continue
		}
		l.totals[after.Mirror.Link] += len(after.Partitions)
		for _, p := range after.Partitions {
			if p.On(l.broker) {
				l.partitions[after.Name] = append(l.partitions[after.Name], p)
			}
		}
	}
	l.seen = s
}
