package disksched

import (
	"math"
	"time"
)

const (
	// rateMin is in bytes per second.
	rateMin = 2 << 20

	// A commit is late if it takes a quarter longer than usual, and an allowance more. A throttle begins only for a
	// delay that clients notice, and then aims at an empty queue in the disk.
	allowanceFree, allowanceThrottled = 10 * time.Millisecond, 4 * time.Millisecond

	// A round lasts for roundMin and for twice the usual latency. That of a probe waits up to probeWait for many commits.
	roundMin, probeWait = 100 * time.Millisecond, 400 * time.Millisecond

	// manyCommits show a latency reliably.
	manyCommits = 8

	// quietAfter is the time without background work after which commits have their usual latency.
	quietAfter = time.Second

	// A probe needs probeAfterLate late rounds in a row, with manyCommits that have together lost probeAfterLost.
	probeAfterLate = 2
	probeAfterLost = 250 * time.Millisecond

	// The usual latency expires, because the load that caused it may be gone. A probe's result lasts for usualPerProbe
	// times the probe's duration, which bounds the share of the time that probes take on a disk that is slow by itself.
	usualLasts, usualLastsMax = 3 * time.Second, 20 * time.Second
	usualPerProbe             = 20

	// A throttle starts at backOff times the disk's limit, and its rate doubles so many times until it expires.
	backOff, nearLimit = 0.8, 0.9
	doublings          = 8
	throttleLasts      = 8 * time.Second
)

// round is what happened between two decisions. It has at least one commit.
type round struct {
	end                   time.Time
	commits               int
	fastest, median, high time.Duration // high is the upper quartile
	achieved              float64       // bytes of background work per second
}

// throttle is a rate that grows with the time, whether or not there are commits, and then expires.
type throttle struct {
	diskLimit float64 // the rate that background work achieved while commits were late
	began     time.Time
}

func (t throttle) active(now time.Time) bool { return now.Sub(t.began) < throttleLasts }

// rate hardly grows in the first third of the time, as in TCP's CUBIC. A cloud volume meanwhile regains the burst that
// absorbs uneven reads.
func (t throttle) rate(now time.Time) float64 {
	age := float64(now.Sub(t.began)) / float64(throttleLasts)
	return max(backOff*t.diskLimit, rateMin) * math.Exp2(doublings*age*age*age)
}

// reached reports whether the work of a round ran near the disk's limit. Delays at a lower rate may have another cause.
func (t throttle) reached(r round) bool { return t.active(r.end) && r.achieved > nearLimit*t.diskLimit }

// lateRounds are the late rounds in a row.
type lateRounds struct {
	rounds, commits int
	took, lost      time.Duration // by all those commits together
}

func (l lateRounds) lasting() bool {
	return l.rounds >= probeAfterLate && l.commits >= manyCommits && l.lost >= probeAfterLost
}

// probe lowers background work to rateMin until one round has shown how fast commits are without it.
type probe struct {
	began  time.Time
	loaded round // the round before
}

// control decides whether background work is throttled. It has no clock.
//
// Commits can be slow for other reasons: a slow disk, large writes, or a busy processor. So work runs freely until
// every commit of several rounds is late: a queue in the disk delays all commits, and a busy processor only some. A
// probe follows, and a throttle if commits are timely during it. Its rate grows until it expires, or until late
// commits show that it has reached the disk's limit again, which renews it.
type control struct {
	usual      time.Duration // the high latency of rounds without background work
	usualUntil time.Time
	worked     time.Time // the end of the last round with background work

	late     lateRounds
	probe    *probe
	throttle throttle
}

// limit returns the rate in effect, if there is one.
func (c *control) limit(now time.Time) (rate float64, limited bool) {
	switch {
	case c.probe != nil:
		return rateMin, true
	case c.throttle.active(now):
		return c.throttle.rate(now), true
	}
	return 0, false
}

// target is the latency above which a commit is late.
func (c *control) target(now time.Time) time.Duration {
	switch {
	case c.throttle.active(now):
		return c.usual + c.usual/4 + allowanceThrottled
	case now.Before(c.usualUntil):
		return c.usual + c.usual/4 + allowanceFree
	}
	return allowanceFree
}

// roundTime is the time after which a round with so many commits ends.
func (c *control) roundTime(commits int) time.Duration {
	if c.probe != nil && commits < manyCommits {
		return max(probeWait, 2*c.usual)
	}
	return max(roundMin, 2*c.usual)
}

// counts reports whether a commit that began at some time belongs to the round. A probe first lets the disk's queue
// drain, which takes as long as the commits before it.
func (c *control) counts(began time.Time) bool {
	return c.probe == nil || began.Sub(c.probe.began) >= c.probe.loaded.median
}

func (c *control) observe(r round) {
	if r.commits >= manyCommits { // they are no faster beside background work than without it
		c.usual = min(c.usual, 2*r.median)
	}
	switch {
	case c.probe != nil:
		c.endProbe(r.end, r.high)
	case r.achieved <= rateMin:
		c.observeQuiet(r)
	case c.isLate(r):
		c.worked = r.end
		c.observeLate(r)
	default:
		c.worked = r.end
		c.late = lateRounds{}
	}
}

// observeQuiet ignores a short pause of the work, such as that between two fetches. The disk's queue may still be long.
func (c *control) observeQuiet(r round) {
	if r.end.Sub(c.worked) < quietAfter {
		return
	}
	c.usual, c.usualUntil = (c.usual+r.high)/2, r.end.Add(usualLasts)
	c.late = lateRounds{}
}

// probeExpired reports whether a probe has waited too long for a commit to end, such as one on a failing disk.
func (c *control) probeExpired(now time.Time) bool {
	return c.probe != nil && now.Sub(c.probe.began) > throttleLasts
}

// observeIdle ends the throttle and the probe, because there are no commits to protect or to measure.
func (c *control) observeIdle(now time.Time) {
	if c.probe != nil {
		c.endProbe(now, c.probe.loaded.median)
	}
	c.late, c.throttle = lateRounds{}, throttle{}
}

func (c *control) isLate(r round) bool {
	if c.throttle.active(r.end) {
		return r.median > c.target(r.end)
	}
	return r.fastest > c.target(r.end)
}

// observeLate ignores a single late round, which may be a pause of the disk or of the process.
func (c *control) observeLate(r round) {
	c.late.rounds++
	c.late.commits += r.commits
	c.late.took += time.Duration(r.commits) * r.median
	c.late.lost += time.Duration(r.commits) * (r.median - c.target(r.end))
	atLimit := c.late.rounds > 1 && c.throttle.reached(r)
	unchecked := r.end.Sub(c.usualUntil) > throttleLasts // one wrong probe must not renew throttles for ever
	switch {
	case c.late.lasting(), atLimit && unchecked:
		c.probe = &probe{began: r.end, loaded: r}
	case atLimit:
		c.throttle = throttle{diskLimit: r.achieved, began: r.end}
	}
}

// endProbe takes the latency that commits had during the probe.
func (c *control) endProbe(now time.Time, latency time.Duration) {
	loaded, took := c.probe.loaded, now.Sub(c.probe.began)
	loadedLatency := c.late.took / time.Duration(c.late.commits)
	c.usual, c.usualUntil = latency, now.Add(min(usualPerProbe*took, usualLastsMax))
	c.probe, c.late = nil, lateRounds{}
	if loadedLatency <= c.target(now) {
		return
	}
	limit := loaded.achieved
	if c.throttle.active(now) { // one slow round must not lower the rate by much
		limit = max(limit, backOff*c.throttle.diskLimit)
	}
	c.throttle = throttle{diskLimit: limit, began: now}
}
