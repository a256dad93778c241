package main

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"
)

// rule covers a bounded number of the incidents that meet all its conditions.
type rule struct {
	reason string
	harms  []harm
	// These regular expressions match whole names, and a part of the incident's text. An empty one matches anything.
	events, text string
	// brokerStopped restricts the rule to clients whose own broker the operator has stopped.
	brokerStopped bool
	// per counts how often the reason applies, and most bounds the incidents for each of those times.
	per  occasions
	most bounds
	// sporadic marks a reason that applies in only some runs, so that the numbers of two runs cannot be compared.
	sporadic bool
}

// bounds has a number for each application that a rule covers. The keys are regular expressions, of which at most one
// matches a name.
type bounds map[string]int

func (b bounds) of(application string) int {
	for pattern, most := range b {
		if matchesName(pattern, application) {
			return most
		}
	}
	return 0
}

// timeline is what has happened to one application.
type timeline struct {
	application string
	incidents   []incident
	stops       []time.Time // when the operator began to stop a broker
}

// occasions counts the times at which something has happened to an application in a period.
type occasions func(timeline, period) int

func wholeEvent(timeline, period) int { return 1 }

func stops(h timeline, p period) (n int) {
	for _, at := range h.stops {
		if p.overlaps(span{at, at}) {
			n++
		}
	}
	return n
}

// refusedTransactions is the most that fit into a period, with two instances of a transactional probe.
func refusedTransactions(_ timeline, p period) int {
	return 2 * (1 + int(p.length()/(oversizedEvery*transactionPause)))
}

func matchesName(pattern, name string) bool {
	return pattern == "" || regexp.MustCompile("^(?:"+pattern+")$").MatchString(name)
}

func (r rule) covers(event string, i incident) bool {
	if !slices.Contains(r.harms, i.harm) || r.brokerStopped && !i.brokerStopped {
		return false
	}
	return matchesName(r.events, event) && regexp.MustCompile(r.text).MatchString(i.text)
}

// finding is an incident with its event, and with the reason of the rule that covers it, if one does.
type finding struct {
	incident
	event, reason string
}

// allowance is how many incidents a rule can still cover in a period.
type allowance struct {
	rule
	left, whole int
}

// explain finds a rule for each incident, in any period that the incident overlaps.
func (h timeline) explain(periods []period) (findings []finding) {
	allowances := make([][]*allowance, len(periods))
	for n, p := range periods {
		for _, r := range unavoidable {
			if whole := r.most.of(h.application) * r.per(h, p); whole > 0 {
				allowances[n] = append(allowances[n], &allowance{r, whole, whole})
			}
		}
	}
	for _, i := range h.incidents {
		f := finding{incident: i}
		for n, p := range periods {
			if f.reason == "" && p.overlaps(i.span) {
				f = cover(i, p.name, allowances[n])
			}
		}
		findings = append(findings, f)
	}
	return findings
}

// cover counts an incident against the first allowance that covers it and is not used up.
func cover(i incident, event string, allowances []*allowance) finding {
	f := finding{incident: i, event: event}
	for _, a := range allowances {
		if !a.covers(event, i) {
			continue
		}
		if a.left > 0 {
			a.left--
			return finding{i, event, a.reason}
		}
		f.text = fmt.Sprintf("beyond the %d that a rule allows: %s", a.whole, i.text)
	}
	return f
}

// assessment is how one application fared.
type assessment struct {
	findings    []finding
	longestWait time.Duration
	longestIn   string // the event
}

// count returns the number of all incidents of a kind, and of those that no rule covers.
func (a assessment) count(h harm) (all, unexpected int) {
	for _, f := range a.findings {
		if f.harm != h {
			continue
		}
		all++
		if f.reason == "" {
			unexpected++
		}
	}
	return all, unexpected
}

// outcome has the assessment of each application.
type outcome map[string]assessment

func (o outcome) names() []string { return slices.Sorted(maps.Keys(o)) }

// check returns an error that lists the incidents that no rule covers.
func (o outcome) check() (err error) {
	for _, name := range o.names() {
		for _, same := range o[name].grouped("") {
			f := same[0]
			err = errors.Join(err, fmt.Errorf("%s: %s: %s: %d, first at %s: %.400s", name, f.event, f.harm, len(same),
				f.to.Format("15:04:05.000"), f.text))
		}
	}
	return err
}

// Two runs of one binary differ. A figure is worse than the release's if it exceeds twice that figure plus a margin.
const (
	countMargin = 10
	waitMargin  = 10 * time.Second
)

// comparable counts the incidents of a kind, without those of sporadic rules.
func (a assessment) comparable(h harm) (n int) {
	for _, f := range a.findings {
		sporadic := slices.ContainsFunc(unavoidable, func(r rule) bool { return r.sporadic && r.reason == f.reason })
		if f.harm == h && !sporadic {
			n++
		}
	}
	return n
}

// compare returns an error if an application fares worse than on a release, even within what the rules cover. The
// release may have incidents that no rule covers.
func (o outcome) compare(release outcome) (err error) {
	for _, name := range o.names() {
		here, there := o[name], release[name]
		for _, h := range countedHarms {
			now, before := here.comparable(h), there.comparable(h)
			if now > 2*before+countMargin {
				err = errors.Join(err, fmt.Errorf("%s fares worse: %d %s, and %d on the release", name, now, h, before))
			}
		}
		if here.longestWait > 2*there.longestWait+waitMargin {
			err = errors.Join(err, fmt.Errorf("%s fares worse: it waits for %.1f s, and for %.1f s on the release", name,
				here.longestWait.Seconds(), there.longestWait.Seconds()))
		}
	}
	return err
}
