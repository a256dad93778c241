package readers

import "time"

const (
	// NoticeAfter is the shortest time without progress that is reported. Kafka Connect commits once a minute.
	NoticeAfter = 75 * time.Second
	// UrgentAfter is the time without progress that needs action. Kafka allows as much between two polls.
	UrgentAfter = 5 * time.Minute
	// GrowthWindow is how recently a backlog must have grown to need action. It is shorter than UrgentAfter, so that the
	// arrival of one batch does not count.
	GrowthWindow = 3 * time.Minute
	// ageJitter is by how much the times of one message can differ between two surveys.
	ageJitter = 2 * time.Second
)

// Observation is the state of a queue or subscription at one time.
type Observation struct {
	At time.Time
	// Backlog includes Ready and InFlight. The rest of it is delayed, or waits for a retry.
	Backlog, Ready, InFlight int64
	// AgeMs is the age of the oldest message, or Unknown.
	AgeMs int64
	// Delivered and Finished are totals that begin anew with each leader. Both are Unknown for a Pulsar subscription.
	Delivered, Finished int64
	// Arrived is such a total, too. It is 0 where a filter or deduplication may reject what arrives.
	Arrived int64
}

func (o *Observation) hasWork() bool { return o.Ready+o.InFlight > 0 }

func (o *Observation) oldest() time.Time { return o.At.Add(-time.Duration(o.AgeMs) * time.Millisecond) }

// Stall describes a reader that has had work and made no progress for NoticeAfter.
type Stall struct {
	For time.Duration
	// InFlight is what the workers held last, if the stall is urgent and they hold nothing at the moment.
	InFlight int64
	// Urgent is set if workers have held messages for UrgentAfter while others waited, and more keep arriving. The
	// backlog alone proves nothing, because Celery's workers take every task at once and hold it until it is due.
	Urgent bool
}

// Tracker follows the progress of a queue or subscription. The zero value is ready.
type Tracker struct {
	// last is the latest observation, and since is the first one of the current pause.
	last, since Observation
	// served is set once a worker has taken a message.
	served bool
	// blocked is since when, in this pause, workers take messages and others are ready. grown is when the backlog last
	// grew.
	blocked, grown time.Time
	// arrived is when messages last arrived. A queue with a length limit or a TTL may drop as many, and not grow.
	arrived time.Time
	// taken is when workers last held messages, and held is how many. One that fails on a message again and again holds
	// none in between.
	taken time.Time
	held  int64
}

// Observe takes the next observation.
func (p *Tracker) Observe(o Observation) {
	progress := p.last.hasWork() && p.hasProgressed(&o)
	if o.Delivered > 0 || o.Delivered == Unknown && progress {
		p.served = true
	}
	if progress || !p.last.hasWork() || !o.hasWork() {
		p.since, p.blocked = o, o.At
	}
	if o.InFlight > 0 {
		p.taken, p.held = o.At, o.InFlight
	}
	if o.At.Sub(p.taken) >= NoticeAfter || o.Ready == 0 {
		p.blocked = o.At
	}
	if o.Backlog > p.last.Backlog {
		p.grown = o.At
	}
	if o.Arrived > p.last.Arrived {
		p.arrived = o.At
	}
	p.last = o
}

// hasProgressed also counts messages that have expired or become dead letters. It does not count them while the workers
// hold the same messages as before, because a queue with a TTL keeps shrinking beside a worker that hangs.
func (p *Tracker) hasProgressed(o *Observation) bool {
	switch {
	case o.Finished != p.last.Finished:
		return true
	case o.InFlight > 0 && o.InFlight == p.last.InFlight && o.Delivered == p.last.Delivered:
		return false
	case o.Backlog < p.last.Backlog:
		return true
	}
	return o.AgeMs >= 0 && p.since.AgeMs >= 0 && o.oldest().Sub(p.since.oldest()) > ageJitter
}

// Stall returns false unless messages wait in vain. A queue that has never had a worker is not stalled, and neither is
// one that has no worker and gets no messages.
func (p *Tracker) Stall() (Stall, bool) {
	grown, waiting := p.last.Backlog > p.since.Backlog, p.last.Ready > 0
	s := Stall{For: p.last.At.Sub(p.since.At), InFlight: p.last.InFlight}
	if s.For < NoticeAfter {
		return Stall{}, false
	}
	moreWork := grown && p.last.At.Sub(p.grown) < GrowthWindow || p.last.At.Sub(p.arrived) < GrowthWindow
	s.Urgent = moreWork && p.taken.Sub(p.blocked) >= UrgentAfter
	if s.Urgent {
		s.InFlight = p.held
	}
	if s.InFlight > 0 {
		return s, grown || waiting
	}
	return s, grown && p.served
}
