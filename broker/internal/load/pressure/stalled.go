package pressure

import (
	"iter"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// stalledAfter is how long a follower that is behind must have stored nothing before its report is ignored.
const stalledAfter = 10 * time.Second

type follower struct {
	group  transport.GroupID
	broker api.BrokerID
}

// progress is what a leader has seen of a follower.
type progress struct {
	match    uint64
	advanced time.Time // zero if match has not changed
	behind   time.Time // since when it has lacked committed entries; zero if it has all
}

type topicOnBroker struct {
	topic  string
	broker api.BrokerID
}

func (e *Exchange) localStatus(p *metadata.Partition) partition.Status {
	if hosted := e.route.Replicas().ByGroup(p.Group); hosted != nil {
		if r := hosted.Open(); r != nil {
			return r.Status()
		}
	}
	return partition.Status{}
}

// observeFollowers finds the reporting brokers that are behind in a partition of a topic, and advance in none. It
// considers the partitions that this broker leads, and needs e.mu.
func (e *Exchange) observeFollowers(partitions iter.Seq[*metadata.Partition]) {
	before, now := e.followers, time.Now()
	e.followers = map[follower]progress{}
	e.stalled = map[topicOnBroker]bool{}
	if len(e.reports) == 0 {
		return
	}
	var advancing []topicOnBroker
	for p := range partitions {
		for _, replica := range p.Known() {
			if len(e.reported(replica.Broker, p.Topic)) == 0 {
				continue
			}
			status := e.status(p)
			for _, f := range status.Followers {
				if string(f.Server.ID) != replica.ServerID {
					continue
				}
				key := follower{p.Group, replica.Broker}
				seen := before[key].next(f.Match, status.CommitIndex, now)
				e.followers[key] = seen
				switch {
				case now.Sub(seen.advanced) < stalledAfter:
					advancing = append(advancing, topicOnBroker{p.Topic, replica.Broker})
				case !seen.behind.IsZero() && now.Sub(seen.behind) >= stalledAfter:
					e.stalled[topicOnBroker{p.Topic, replica.Broker}] = true
				}
			}
		}
	}
	for _, key := range advancing {
		delete(e.stalled, key)
	}
}

func (p progress) next(match, committed uint64, now time.Time) progress {
	if match != p.match {
		p.match = match
		p.advanced = now
	}
	if match >= committed {
		p.behind = time.Time{}
	} else if p.behind.IsZero() {
		p.behind = now
	}
	return p
}
