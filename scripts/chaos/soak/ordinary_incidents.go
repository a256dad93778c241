package main

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// harm is a kind of incident. Its value heads a column of the report.
type harm string

const (
	failure       harm = "errors"
	disconnection harm = "disconnections"
	duplicate     harm = "duplicates"
	loss          harm = "losses"
	longWait      harm = "waits"
)

var countedHarms = []harm{failure, disconnection, duplicate, loss}

// incident is one harm to an application. Its cause lies within its span.
type incident struct {
	span
	harm harm
	text string
	// brokerStopped says that the operator stopped the broker that the client was using.
	brokerStopped bool
}

type incidentLog struct {
	mu  sync.Mutex
	all []incident
}

func (w *workload) record(i incident) {
	if !w.ordinary {
		return
	}
	w.incidents.mu.Lock()
	defer w.incidents.mu.Unlock()
	w.incidents.all = append(w.incidents.all, i)
}

// errDisconnected marks the errors that count as disconnections.
var errDisconnected = errors.New("disconnected")

// sessionError is the error of a client that has been using one broker since a certain time.
type sessionError struct {
	error
	broker int
	since  time.Time
}

func (e sessionError) Unwrap() error { return e.error }

func (w *workload) incidentOf(err error) incident {
	now := time.Now()
	i := incident{span: span{now, now}, harm: failure, text: err.Error()}
	if errors.Is(err, errDisconnected) {
		i.harm = disconnection
	}
	if session, ok := errors.AsType[sessionError](err); ok {
		i.brokerStopped = w.outages.since(session.broker, session.since)
	}
	return i
}

// unknownBroker is that of a client behind a load balancer. Its outages last while any broker is shutting down.
const unknownBroker = brokersMax

// outages knows when the operator last kept each broker from serving.
type outages struct {
	mu      sync.Mutex
	ongoing [unknownBroker + 1]bool
	ended   [unknownBroker + 1]time.Time
	began   []time.Time // of the outages of single brokers
}

func (o *outages) begin(broker int) (end func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ongoing[broker] = true
	if broker != unknownBroker {
		o.began = append(o.began, time.Now())
	}
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.ongoing[broker] = false
		o.ended[broker] = time.Now()
	}
}

func (o *outages) beginnings() []time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.began)
}

// since reports whether a broker has been out at any moment from t until now.
func (o *outages) since(broker int, t time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.ongoing[broker] || o.ended[broker].After(t)
}

// settledWithin is how long after a delivery the applications acknowledge or commit it. A later event is not the cause
// of its duplicate.
const settledWithin = 10 * time.Second

// recordDelivery records a duplicate if the reader has received message n before. The caller holds mu.
func (r *reader) recordDelivery(n int, id string) {
	last, again := r.lastAt[n]
	r.lastAt[n] = time.Now()
	if !again {
		return
	}
	how := "redelivered"
	if id != "" && id != r.ids[n] {
		how = "stored twice"
	}
	text := fmt.Sprintf("%s: message %d was %s", r.name, n, how)
	cause := span{last, last.Add(min(time.Since(last), settledWithin))}
	r.w.record(incident{span: cause, harm: duplicate, text: text})
}

func (r *reader) losses() (found []incident) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.missing() {
		due, text := r.messages[n].due, fmt.Sprintf("%s: message %d never arrived", r.name, n)
		found = append(found, incident{span: span{due, due}, harm: loss, text: text})
	}
	return found
}

// waitsIn returns the longest wait of a period, and the incidents of the limits that were exceeded.
func (w *workload) waitsIn(p period) (longest time.Duration, found []incident) {
	if p.wait == 0 {
		return 0, nil
	}
	if w.short {
		p.wait = shortFormWait
	}
	for _, c := range w.counters {
		wait := c.waits.longest(p.span)
		longest = max(longest, wait.length())
		if wait.length() > p.wait {
			text := fmt.Sprintf("%s: a wait of %.1f s, where %s is allowed", c.name, wait.length().Seconds(), p.wait)
			found = append(found, incident{span: wait, harm: longWait, text: text})
		}
		latency := c.waits.upperQuartile(p.span)
		if p.latency > 0 && latency > p.latency {
			text := fmt.Sprintf("%s: a quarter of the messages took %.1f s or longer", c.name, latency.Seconds())
			found = append(found, incident{span: p.span, harm: longWait, text: text})
		}
	}
	return longest, found
}

// assess returns how an application that has finished fared.
func (w *workload) assess(periods []period) (a assessment) {
	w.incidents.mu.Lock()
	incidents := slices.Clone(w.incidents.all)
	w.incidents.mu.Unlock()
	for _, r := range w.readers {
		incidents = append(incidents, r.losses()...)
	}
	for _, p := range periods {
		longest, found := w.waitsIn(p)
		incidents = append(incidents, found...)
		if longest > 0 && longest >= a.longestWait { // a wait across two periods belongs to the later one
			a.longestWait, a.longestIn = longest, p.name
		}
	}
	a.findings = timeline{w.name, incidents, w.outages.beginnings()}.explain(periods)
	return a
}
