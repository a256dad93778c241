package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

// TestRollingRestartIsJudged: what misses the bound of a rolling restart, and what does not.
func TestRollingRestartIsJudged(t *testing.T) {
	p := history.Partition{Topic: eventsTopic}
	for _, c := range []struct {
		name    string
		produce history.Produce
		gap     time.Duration
		missed  string
	}{
		{"acknowledged", history.Produce{Producer: "keyed"}, 299 * time.Millisecond, ""},
		{"a conditional append came second", history.Produce{Producer: "appender0", Outcome: history.Failed, Outbid: true},
			time.Millisecond, ""},
		{"a conditional append failed otherwise", history.Produce{Producer: "appender0", Outcome: history.Failed},
			time.Millisecond, "1 (1 by appender0) writes were given up"},
		{"unknown", history.Produce{Producer: "keyed", Outcome: history.Unknown}, time.Millisecond,
			"1 (1 by keyed) writes were given up"},
		{"failed", history.Produce{Producer: steadyName, Outcome: history.Failed}, time.Millisecond,
			"1 (1 by steady) writes were given up"},
		{"a gap", history.Produce{Producer: steadyName}, 300 * time.Millisecond,
			"the longest gap is 300 ms, the bound 300 ms"},
	} {
		l := &line{scenario: scenario{bound: boundRolling}}
		h := &history.History{Produces: []history.Produce{c.produce}}
		r := &report{lost: givenUp(h), gaps: []gap{{partition: p, time: c.gap}}}
		if got := r.passes(l.scenario); got != (c.missed == "") {
			t.Errorf("%s: the run passes: %t", c.name, got)
		}
		l.add(r)
		l.judge()
		if got := strings.Join(l.boundsMissed, "; "); got != c.missed || l.good() != (c.missed == "") {
			t.Errorf("%s: %q, want %q", c.name, got, c.missed)
		}
	}
}

func TestRestartBoundFollowsTheCreation(t *testing.T) {
	for _, c := range []struct {
		bound             bound
		creation, serving time.Duration
		passes            bool
	}{
		{boundMany, 2 * time.Second, 9 * time.Second, true},
		{boundMany, 2 * time.Second, 10 * time.Second, false},
		{boundMany, 12 * time.Second, 17 * time.Second, true},
		{boundMany, 12 * time.Second, 18 * time.Second, false},
		{boundAll, 12 * time.Second, 3 * time.Second, false},
	} {
		r := &report{creation: c.creation, serving: []time.Duration{c.serving}}
		if got := r.passes(scenario{bound: c.bound}); got != c.passes {
			t.Errorf("a restart of %v after a creation of %v passes: %t", c.serving, c.creation, got)
		}
	}
}

// A conditional append whose retry is refused counts as given up, unless another record has its offset.
func TestRefusedRetryIsCheckedAgainstTheLog(t *testing.T) {
	p := history.Partition{Topic: condTopic}
	refused := errors.Join(&client.Error{Code: client.CodeExpectedOffsetMismatch}, client.ErrOutcomeUnknown)
	for stored, want := range map[history.Read]int{
		{Offset: 7, Value: "other"}: 0,
		{Offset: 7, Value: "own"}:   1,
		{Offset: 6, Value: "other"}: 1,
	} {
		w := &workload{rec: history.NewRecorder(), trouble: map[string]int{}}
		w.produceDone(history.Produce{Producer: "appender", Partition: p, Value: "own", Expected: 7}, 0, 0, refused)
		w.rec.Final(history.Final{Partition: p, Records: []history.Read{stored}})
		if got := givenUp(w.rec.History())["appender"]; got != want {
			t.Errorf("with %+v in the log, %d writes were given up, want %d", stored, got, want)
		}
	}
}
