package readers

import "time"

const (
	// StuckAfter is the shortest time without progress that is reported. Kafka Connect commits once a minute.
	StuckAfter = 75 * time.Second
	// pausesRemembered is how long a pause counts as usual, unless it was longer than half of this.
	pausesRemembered = time.Hour
	// ageJitter is by how much the times of one message can differ between two surveys.
	ageJitter = 2 * time.Second
)

// Patience returns how long a reader may make no progress, if it has continued after a pause of the usual length.
func Patience(usual time.Duration) time.Duration { return max(StuckAfter, usual*3/2) }

// Observation is the state of a queue or subscription at one time.
type Observation struct {
	At time.Time
	// Backlog includes Ready and InFlight. The rest of it is delayed, or waits for a retry.
	Backlog, Ready, InFlight int64
	// AgeMs is the age of the oldest message, or Unknown.
	AgeMs int64
	// Delivered and Finished are totals that begin anew with each leader. Both are Unknown for a Pulsar subscription.
	Delivered, Finished int64
}

func (o *Observation) hasWork() bool { return o.Ready+o.InFlight > 0 }

func (o *Observation) oldest() time.Time { return o.At.Add(-time.Duration(o.AgeMs) * time.Millisecond) }

// Stall describes a reader that has had work and made no progress for longer than is usual for it.
type Stall struct {
	For      time.Duration
	InFlight int64
	// Grows is set if the backlog has grown meanwhile and messages wait for a worker. The backlog alone proves nothing,
	// because Celery's workers take every task at once and hold it until it is due.
	Grows bool
}

// Pace follows the progress of a queue or subscription. It learns the reader's longest pause, so that neither long jobs
// nor a worker that runs every hour count as a stall. The zero value is ready.
type Pace struct {
	// last is the latest observation, and since is the first one of the current pause.
	last, since Observation
	// served is set once a worker has taken a message.
	served     bool
	usual      time.Duration
	usualUntil time.Time
}

// Observe takes the next observation.
func (p *Pace) Observe(o Observation) {
	progress := p.last.hasWork() && p.hasProgressed(&o)
	if progress && p.served { // the wait for the first worker is no pause
		p.notePause(o.At)
	}
	if o.Delivered > 0 || o.Delivered == Unknown && progress {
		p.served = true
	}
	if progress || !p.last.hasWork() || !o.hasWork() {
		p.since = o
	}
	p.last = o
}

// hasProgressed also counts messages that have expired or become dead letters. It does not count them while the workers
// hold the same messages as before, because a queue with a TTL keeps shrinking beside a worker that hangs.
func (p *Pace) hasProgressed(o *Observation) bool {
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

func (p *Pace) notePause(ended time.Time) {
	pause := ended.Sub(p.since.At)
	if pause >= p.usual || ended.After(p.usualUntil) {
		p.usual, p.usualUntil = pause, ended.Add(max(pausesRemembered, 2*pause))
	}
}

// Stall returns false unless messages wait in vain. A queue that has never had a worker is not stalled, and neither is
// one that has no worker and gets no messages.
func (p *Pace) Stall() (Stall, bool) {
	grown, waiting := p.last.Backlog > p.since.Backlog, p.last.Ready > 0
	s := Stall{For: p.last.At.Sub(p.since.At), InFlight: p.last.InFlight, Grows: grown && waiting}
	if s.For < Patience(p.usual) {
		return Stall{}, false
	}
	if s.InFlight > 0 {
		return s, grown || waiting
	}
	return s, grown && p.served
}
