// Package batching asks busy producers for larger batches while the broker is saturated.
//
// A batch costs a broker about the same whether it has one record or dozens. A producer that spreads keys over many
// partitions can get stuck with tiny batches. Kafka's Java client reserves batch.size bytes for each batch until it is
// acknowledged, and sends all batches at once when its buffer is used up. So the batches in flight leave no room in
// which others could fill. A pause ends that state: the acknowledgements free the buffer while nothing is sent.
//
// The broker asks for a pause with the throttle time of a response, and does not enforce it. The rules are:
//
//  1. The processors are busy, and the connection's requests already queue. A pause is no longer than they take.
//  2. The connection sends many small batches, in requests that overlap. A producer that waits for each response
//     already fills its next batch meanwhile. The brokers' own producers are of that kind.
//  3. The connection is among the busy ones of this broker.
//  4. Pauses are at least a second apart, because some clients log each one.
//  5. If pauses do not make the batches grow, or lower the throughput, none follows for an ever longer time.
//
// With a thousand partitions, the requests in flight take seconds, and a short pause frees too little of the buffer. A
// connection of such a client is backlogged if its requests have many batches each, and have been slow for longer than
// an election or one pause of a disk explains. Its pauses may be longer, and need no busy processors, since the disk
// may be the limit. Other clients count only the bytes of records, so a long pause frees nothing for them.
package batching

import (
	"sync"
	"time"
)

const (
	// loadMin is the load from which the broker is short of processor time.
	loadMin = 0.85
	// latencyMin is the mean time from request to response from which requests count as queued.
	latencyMin = 150 * time.Millisecond
	// PauseMax is the longest pause, and backloggedPauseMax that of a backlogged connection.
	PauseMax, backloggedPauseMax = 250 * time.Millisecond, time.Second
	// A connection is backlogged if the mean latency has been backlogLatency or more since backlogFor before a request
	// arrived, and requests have backlogBatches or more.
	backlogLatency, backlogFor = 400 * time.Millisecond, time.Second
	backlogBatches             = 50
	// pauseEvery is the shortest time from one pause to the next.
	pauseEvery = time.Second
	// sendingMin is the shortest time between two pauses, in which the client sends.
	sendingMin = 50 * time.Millisecond
	// smallFor is how long small batches count. Without further pauses, full batches shrink again within seconds.
	smallFor, backloggedSmallFor = 3 * time.Second, time.Minute

	// A trial is the pauses whose effect is judged together. It is dropped if no pause was needed for trialGapMax.
	trialPauses = 3
	// A backlogged connection's trial lasts trialLatencies times its latency, since requests in flight show no effect.
	trialLatencies = 5
	trialGapMax    = 10 * time.Second
	// The backoff after a failed trial doubles from backoffMin to backoffMax.
	backoffMin, backoffMax = 4 * time.Second, 5 * time.Minute

	// A connection is quiet if another has sent quietFactor times as many bytes per second within busiestFor.
	quietFactor = 16
	busiestFor  = 2 * time.Second
)

// Policy is what the controllers of one broker share. A nil Policy never asks for a pause.
type Policy struct {
	// Load is CPU.Load.
	Load func() float64
	// Paused is told of each pause that a producer is asked for.
	Paused func(time.Duration)

	mu        sync.Mutex // is taken after Controller.mu
	busiest   float64    // bytes per second
	busiestAt time.Time
}

// NewController returns the controller for one connection.
func (p *Policy) NewController() *Controller {
	if p == nil {
		return nil
	}
	return &Controller{policy: p}
}

func (p *Policy) noteRate(now time.Time, rate float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if rate >= p.busiest || now.Sub(p.busiestAt) > busiestFor {
		p.busiest, p.busiestAt = rate, now
	}
}

func (p *Policy) isQuiet(rate float64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return rate*quietFactor < p.busiest
}

// Controller decides about the pauses of one connection. It has a fixed size and no goroutine, and is safe for
// concurrent use. A nil Controller never asks for a pause.
type Controller struct {
	policy *Policy

	mu       sync.Mutex
	inFlight int
	reserves bool    // Request.ReservesBatches
	total    traffic // since the connection began
	// older and newer are copies of total from the ends of the last two windows. Recent traffic begins at older.
	older, newer traffic
	smallAt      time.Time // when recent traffic last had many small batches
	slowSince    time.Time // since when recent traffic has had backlogLatency; zero if it has not
	// latency is that of the last response, if requests have backlogBatches. A window is no shorter.
	latency time.Duration

	// before is the recent traffic at the first of a series of pauses, and trialBegan is total at the first of a trial.
	before, trialBegan traffic
	pauses             int // in the current trial; 0: there is none
	notBefore          time.Time
	backoff            time.Duration
}

// Arrived counts a request. The caller must call Answered once for it.
func (c *Controller) Arrived(r Request) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	c.total.addRequest(r, c.inFlight > 0)
	c.inFlight++
	c.reserves = r.ReservesBatches
}

// Answered counts the response to a request that arrived at a time. It returns the pause to ask for, or 0.
func (c *Controller) Answered(arrived time.Time) time.Duration {
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.advance()
	c.total.addResponse(now.Sub(arrived))
	c.inFlight--
	recent := c.total.since(c.older)
	c.latency = 0
	if c.reserves && recent.batches >= backlogBatches*recent.requests {
		c.latency = now.Sub(arrived)
	}
	if recent.manySmallBatches() {
		c.smallAt = now
	}
	if recent.meanLatency() < backlogLatency {
		c.slowSince = time.Time{}
	} else if c.slowSince.IsZero() {
		c.slowSince = now
	}
	backlogged := c.backlogged(arrived, recent)
	if now.Before(c.notBefore) || !c.needsPause(now, recent, backlogged) {
		return 0
	}
	if continues := c.continueTrial(now, recent, backlogged); !continues {
		return 0
	}
	pause := min(recent.meanLatency(), PauseMax)
	if backlogged {
		pause = min(max(pause, recent.meanLatency()/2), backloggedPauseMax)
	}
	c.notBefore = now.Add(max(pauseEvery, pause+sendingMin))
	c.policy.Paused(pause)
	return pause
}

// advance brings the counters to the present time, which it returns.
func (c *Controller) advance() time.Time {
	now := time.Now()
	length := min(max(window, c.latency), windowMax)
	idle := c.inFlight == 0 && now.Sub(c.total.at) > 2*length
	c.total.at = now
	switch {
	case idle:
		c.older, c.newer, c.slowSince = c.total, c.total, time.Time{}
	case now.Sub(c.newer.at) >= length:
		c.policy.noteRate(now, c.total.since(c.older).rate())
		c.older, c.newer = c.newer, c.total
	}
	return now
}

func (c *Controller) backlogged(arrived time.Time, recent traffic) bool {
	lasting := !c.slowSince.IsZero() && arrived.Sub(c.slowSince) >= backlogFor
	return c.reserves && lasting && recent.batches >= backlogBatches*max(recent.requests, 1)
}

// needsPause applies rules 1 to 3.
func (c *Controller) needsPause(now time.Time, recent traffic, backlogged bool) bool {
	small := now.Sub(c.smallAt) <= smallFor || backlogged && now.Sub(c.smallAt) <= backloggedSmallFor
	if !small || !recent.pipelined() || c.policy.isQuiet(recent.rate()) {
		return false
	}
	return backlogged || c.policy.Load() >= loadMin && recent.meanLatency() >= latencyMin
}

// continueTrial applies rule 5. It counts a pause, or else begins a backoff and returns false.
func (c *Controller) continueTrial(now time.Time, recent traffic, backlogged bool) bool {
	switch {
	case c.pauses == 0 || now.Sub(c.notBefore) > trialGapMax:
		c.before, c.trialBegan, c.pauses = recent, c.total, 0
	case c.pauses < trialPauses || backlogged && now.Sub(c.trialBegan.at) < trialLatencies*recent.meanLatency():
	case c.total.since(c.trialBegan).betterThan(c.before, backlogged):
		c.trialBegan, c.pauses, c.backoff = c.total, 0, 0
	default:
		c.backoff = min(max(2*c.backoff, backoffMin), backoffMax)
		c.pauses, c.notBefore = 0, now.Add(c.backoff)
		return false
	}
	c.pauses++
	return true
}
