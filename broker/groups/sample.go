package groups

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A sample of the lag takes three steps, so that abandoned groups neither make it expensive nor crowd it:
//
//  1. It counts the records of all running groups, and of the groups that have stopped most recently. The other stopped
//     groups take turns, because records can arrive for a job that had none left when it stopped.
//  2. It keeps metrics.LagsMax of them. Each of the two kinds has half, and what the other leaves.
//  3. It finds the ages of their first unread records: see ages.go.

const (
	// runningFor is how long a group without members counts as running after a commit.
	runningFor = time.Minute
	// batchOffsets is about how many offsets a sample holds besides those that it keeps.
	batchOffsets = 100_000
)

// lagMemory is what one sample leaves to the next.
type lagMemory struct {
	lags []metrics.Lag
	ages map[api.TopicPartition]*partitionSample
	turn string // the name from which the stopped groups have their turn
}

// groupUse is a group that can have lag.
type groupUse struct {
	name        string
	coordinator *group.Coordinator
	last        time.Time
}

// topicLag is one group's lag in one topic.
type topicLag struct {
	metrics.Lag
	commits []commit // sorted by partition
	// recordsMissing and timeMissing say that the figure lacks a partition, and is only a lower bound.
	recordsMissing, timeMissing bool
}

type lagKey struct{ group, topic string }

type commit struct {
	partition int32
	offset    record.Offset
	// followedOffsets sets these. The times are those of an api.GroupOffset.
	unread, seenTime, growthTime int64
}

// partitionSample is what a sample knows of a partition.
type partitionSample struct {
	partition *metadata.Partition
	bounds    replicas.Status
	ages      offsetAges
}

// topicSamples has the partitions of each topic, in order.
type topicSamples map[string][]*partitionSample

// Lags is how far the groups are behind that this broker coordinates, up to metrics.LagsMax. Where a leader does not
// answer, the other partitions and the previous call supply a lower bound. Without one, the figure is negative.
func (g *Groups) Lags(ctx context.Context) []metrics.Lag {
	previous := cmp.Or(g.lastSample.Swap(nil), new(lagMemory))
	running, stopped := g.groupUses()
	topics := topicSamples{}
	inTurn, nextTurn := takeTurn(stopped, previous.turn)
	var found []metrics.Lag
	for _, l := range g.furthestBehind(ctx, inTurn, topics) {
		found = append(found, l.Lag)
	}
	sortStopped(stopped, previous.lags, found)
	ofRunning := g.furthestBehind(ctx, running, topics)
	g.followed.follow(ofRunning, topics, time.Now())
	chosen := chooseLags(ofRunning, g.firstLags(ctx, stopped, topics))
	if len(chosen) == 0 {
		return nil
	}
	behind := wantAges(chosen, topics, previous.ages)
	g.measureAges(ctx, behind)
	now := time.Now()
	for _, l := range chosen {
		l.findTime(topics[l.Topic], now)
	}
	lags := keepKnownLag(chosen, previous.lags)
	slices.SortStableFunc(lags, func(x, y metrics.Lag) int { return cmp.Compare(y.Records, x.Records) })
	g.lastSample.Store(&lagMemory{lags: slices.Clone(lags), ages: behind, turn: nextTurn})
	return lags
}

func (g *Groups) groupUses() (running, stopped []groupUse) {
	now := time.Now()
	for _, c := range g.cfg.Coordinators.All() {
		c.Groups.EachUse(func(name string, members int, last time.Time) {
			use := groupUse{name, c.Groups, last}
			if members > 0 || now.Sub(last) < runningFor {
				running = append(running, use)
			} else {
				stopped = append(stopped, use)
			}
		})
	}
	return running, stopped
}

// furthestBehind returns the largest lags of some groups, in order.
func (g *Groups) furthestBehind(ctx context.Context, uses []groupUse, topics topicSamples) (kept []*topicLag) {
	for len(uses) > 0 {
		var batch []*topicLag
		batch, uses = g.countBatch(ctx, uses, topics)
		kept = append(kept, batch...)
		slices.SortFunc(kept, func(x, y *topicLag) int {
			return cmp.Or(cmp.Compare(y.Records, x.Records), cmp.Compare(x.Group, y.Group), cmp.Compare(x.Topic, y.Topic))
		})
		kept = slices.Delete(kept, min(len(kept), metrics.LagsMax), len(kept))
	}
	return kept
}

// takeTurn sorts groups by name, and returns up to metrics.LagsMax from a name on. next begins the following turn.
func takeTurn(uses []groupUse, from string) (turn []groupUse, next string) {
	slices.SortFunc(uses, func(x, y groupUse) int { return cmp.Compare(x.name, y.name) })
	first, _ := slices.BinarySearchFunc(uses, from, func(u groupUse, name string) int { return cmp.Compare(u.name, name) })
	turn = uses[first:]
	if len(turn) <= metrics.LagsMax {
		return turn, ""
	}
	return turn[:metrics.LagsMax], turn[metrics.LagsMax].name
}

// sortStopped puts the groups first that have the largest of the known lags, so that their alerts begin and go on. The
// groups that were used last follow. Each list of lags is in descending order.
func sortStopped(uses []groupUse, known ...[]metrics.Lag) {
	behind := map[string]int64{}
	for _, lags := range known {
		for _, l := range lags[:min(len(lags), metrics.LagsMax/4)] {
			behind[l.Group] = max(behind[l.Group], l.Records)
		}
	}
	slices.SortFunc(uses, func(x, y groupUse) int {
		return cmp.Or(cmp.Compare(behind[y.name], behind[x.name]), y.last.Compare(x.last), cmp.Compare(x.name, y.name))
	})
}

// firstLags returns the lags of the first groups, in order.
func (g *Groups) firstLags(ctx context.Context, uses []groupUse, topics topicSamples) (kept []*topicLag) {
	uses = uses[:min(len(uses), metrics.LagsMax)]
	for len(uses) > 0 && len(kept) < metrics.LagsMax {
		var batch []*topicLag
		batch, uses = g.countBatch(ctx, uses, topics)
		kept = append(kept, batch...)
	}
	return kept
}

// chooseLags takes the first lags of both lists.
func chooseLags(running, stopped []*topicLag) []*topicLag {
	n := min(len(running), max(metrics.LagsMax/2, metrics.LagsMax-len(stopped)))
	return slices.Concat(running[:n], stopped[:min(len(stopped), metrics.LagsMax-n)])
}

// countBatch counts the unread records of the first groups, and returns the other groups.
func (g *Groups) countBatch(ctx context.Context, uses []groupUse, topics topicSamples) ([]*topicLag, []groupUse) {
	var batch []*topicLag
	for offsets := 0; len(uses) > 0 && offsets < batchOffsets; uses = uses[1:] {
		d, err := uses[0].coordinator.Describe(ctx, uses[0].name)
		if err != nil {
			continue // it has just moved, or was deleted
		}
		batch = append(batch, lagsOf(d.Group, d.Offsets)...)
		offsets += len(d.Offsets)
	}
	g.addTopics(ctx, batch, topics)
	batch = slices.DeleteFunc(batch, func(l *topicLag) bool { return topics[l.Topic] == nil })
	totals := map[string]*topicTotal{}
	for _, l := range batch {
		if totals[l.Topic] == nil {
			totals[l.Topic] = totalOf(topics[l.Topic])
		}
		l.countRecords(topics[l.Topic], totals[l.Topic])
	}
	return batch, uses
}

// lagsOf divides a group's sorted offsets by topic.
func lagsOf(name string, offsets []api.GroupOffset) (lags []*topicLag) {
	var l *topicLag
	for _, o := range offsets {
		if l == nil || l.Topic != o.Topic {
			l = &topicLag{Lag: metrics.Lag{Group: name, Topic: o.Topic}}
			lags = append(lags, l)
		}
		if o.Offset >= 0 {
			l.commits = append(l.commits, commit{partition: o.Partition, offset: o.Offset})
			l.Committed += int64(o.Offset)
			l.Partitions++
		}
	}
	return lags
}

// addTopics asks for the bounds of the topics that the sample has not met yet. The coordinators' topic has no lag: see
// fillLag.
func (g *Groups) addTopics(ctx context.Context, lags []*topicLag, topics topicSamples) {
	s := g.route.Metadata.Latest()
	var partitions []*metadata.Partition
	added := map[string]bool{coordinators.Topic: true}
	for _, l := range lags {
		if t := s.Topic(l.Topic); t != nil && topics[l.Topic] == nil && !added[l.Topic] {
			added[l.Topic] = true
			partitions = append(partitions, t.Partitions...)
		}
	}
	for i, bounds := range g.route.Statuses(ctx, partitions) {
		p := partitions[i]
		topics[p.Topic] = append(topics[p.Topic], &partitionSample{partition: p, bounds: bounds})
	}
}

// eachBehind visits the partitions in which the group has unread records, with the first of them. A partition without a
// commit is unread from its start.
func (l *topicLag) eachBehind(partitions []*partitionSample, visit func(*partitionSample, record.Offset)) {
	commits := l.commits
	for i, p := range partitions {
		from := p.bounds.LogStart
		if len(commits) > 0 && int(commits[0].partition) == i {
			from = max(from, commits[0].offset)
			commits = commits[1:]
		}
		if p.unread(from) > 0 {
			visit(p, from)
		}
	}
}

// unread counts the records from an offset on. It is 0 if the leader has not answered.
func (p *partitionSample) unread(from record.Offset) int64 {
	if !p.bounds.Leads {
		return 0
	}
	return p.bounds.Gaps.Distance(max(from, p.bounds.LogStart), p.bounds.HighWatermark)
}

// topicTotal is the lag of a group that has committed nothing.
type topicTotal struct {
	records int64
	missing bool
}

func totalOf(partitions []*partitionSample) *topicTotal {
	total := new(topicTotal)
	for _, p := range partitions {
		total.records += p.unread(0)
		total.missing = total.missing || !p.bounds.Leads
	}
	return total
}

// countRecords subtracts what the group has read, so it takes no time for the partitions without a commit.
func (l *topicLag) countRecords(partitions []*partitionSample, total *topicTotal) {
	l.Records, l.recordsMissing = total.records, total.missing
	for _, c := range l.commits {
		if c.partition >= 0 && int(c.partition) < len(partitions) {
			p := partitions[c.partition]
			l.Records -= p.unread(0) - p.unread(c.offset)
		}
	}
}

func (l *topicLag) findTime(partitions []*partitionSample, now time.Time) {
	l.timeMissing = l.recordsMissing
	l.eachBehind(partitions, func(p *partitionSample, from record.Offset) {
		age, known := p.ages.of(from, now)
		l.Time = max(l.Time, age)
		l.timeMissing = l.timeMissing || !known
	})
}

// wantAges notes the offsets whose ages the lags need, and returns their partitions. It reuses the measurements of the
// previous sample.
func wantAges(
	lags []*topicLag, topics topicSamples, previous map[api.TopicPartition]*partitionSample,
) map[api.TopicPartition]*partitionSample {
	for _, l := range lags {
		l.eachBehind(topics[l.Topic], func(p *partitionSample, from record.Offset) { p.ages.want(from) })
	}
	behind := map[api.TopicPartition]*partitionSample{}
	for _, partitions := range topics {
		for _, p := range partitions {
			if len(p.ages.wanted) == 0 {
				continue
			}
			behind[p.partition.TP()] = p
			if old := previous[p.partition.TP()]; old != nil && old.partition.Group == p.partition.Group {
				p.ages.reuse(&old.ages, time.Now())
			}
		}
	}
	return behind
}

// keepKnownLag keeps a group from appearing to have caught up because a leader did not answer. Such a group still lags
// by its previous lag, less what it has committed since. A lower bound that would read as zero becomes unknown.
func keepKnownLag(lags []*topicLag, previous []metrics.Lag) []metrics.Lag {
	byKey := make(map[lagKey]metrics.Lag, len(previous))
	for _, l := range previous {
		byKey[lagKey{l.Group, l.Topic}] = l
	}
	out := make([]metrics.Lag, len(lags))
	for i, l := range lags {
		now, before := l.Lag, byKey[lagKey{l.Group, l.Topic}]
		advance := max(now.Committed-before.Committed, 0)
		if l.recordsMissing {
			now.Records = cmp.Or(max(now.Records, before.Records-advance), -1)
		}
		if l.timeMissing && advance == 0 {
			now.Time = max(now.Time, before.Time)
		}
		if l.timeMissing && now.Time < time.Second {
			now.Time = api.LagTimeUnknown
		}
		out[i] = now
	}
	return out
}
