package main

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"
)

// rule covers the incidents that meet all its conditions.
type rule struct {
	reason string
	// These regular expressions match whole names, and a part of the incident's text. An empty one matches anything.
	applications, events, text string
	harms                      []harm
	// brokerStopped restricts the rule to clients whose own broker the operator has stopped.
	brokerStopped bool
	// sporadic marks an expected failure that only some runs show, so that its absence proves nothing.
	sporadic bool
}

func matchesName(pattern, name string) bool {
	return pattern == "" || regexp.MustCompile("^(?:"+pattern+")$").MatchString(name)
}

func matchesAny(pattern string, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return matchesName(pattern, name) })
}

func (r rule) covers(application, event string, i incident) bool {
	if !slices.Contains(r.harms, i.harm) || r.brokerStopped && !i.brokerStopped {
		return false
	}
	return matchesName(r.applications, application) && matchesName(r.events, event) &&
		regexp.MustCompile(r.text).MatchString(i.text)
}

// finding is an incident with its event, and with the reason of the rule that covers it, if one does.
type finding struct {
	incident
	event, reason string
}

// explain looks for a rule in each period that the incident overlaps.
func explain(application string, i incident, periods []period) finding {
	f := finding{incident: i}
	for _, p := range periods {
		if !p.overlaps(i.span) {
			continue
		}
		f.event = p.name
		for _, r := range slices.Concat(unavoidable, expectedFailures) {
			if r.covers(application, p.name, i) {
				f.reason = r.reason
				return f
			}
		}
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

// unexpectedOrUnavoidable counts the incidents of a kind, without the expected failures.
func (a assessment) unexpectedOrUnavoidable(h harm) (n int) {
	for _, f := range a.findings {
		if f.harm == h && !slices.ContainsFunc(expectedFailures, func(r rule) bool { return r.reason == f.reason }) {
			n++
		}
	}
	return n
}

// compare returns an error if an application fares worse than on a release, even within what the rules cover. The
// size of an expected failure varies too much to compare, but the release must have it too.
func (o outcome) compare(release outcome) (err error) {
	for _, r := range expectedFailures {
		if !r.sporadic && o.coveredBy(r) != "" && release.coveredBy(r) == "" {
			err = errors.Join(err, fmt.Errorf("the release does not have this expected failure: %s", r.reason))
		}
	}
	for _, name := range o.names() {
		here, there := o[name], release[name]
		for _, h := range countedHarms {
			now, before := here.unexpectedOrUnavoidable(h), there.unexpectedOrUnavoidable(h)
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
