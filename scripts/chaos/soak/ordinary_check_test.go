package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// checkEvent plays one event of the schedule for one application, and returns the verdict.
func checkEvent(t *testing.T, application, eventName string, play func(*workload)) (err error) {
	synctest.Test(t, func(t *testing.T) {
		w, began := newWorkload(t.Context(), application, &cluster{ordinary: true}, 1), time.Now()
		time.Sleep(time.Second) // on the virtual clock
		play(w)
		time.Sleep(time.Second)
		e := schedule[slices.Index(eventNames(), eventName)]
		err = outcome{application: w.assess([]period{{e, span{began, time.Now()}}})}.check()
	})
	return err
}

func TestOrdinaryRules(t *testing.T) {
	deliver := func(ids ...string) func(*workload) {
		return func(w *workload) {
			w.outages.begin(0)()
			r := w.untimedLedger().reader("reader")
			body, acknowledged := r.next("", 0)
			acknowledged()
			for _, id := range ids {
				r.received(body, id, time.Now())
			}
		}
	}
	disconnect := func(broker, times int) func(*workload) {
		return func(w *workload) {
			w.outages.begin(1)() // ends before the client connects
			time.Sleep(time.Second)
			w.outages.begin(0)
			for range times {
				w.note(sessionError{errDisconnected, broker, time.Now()})
			}
		}
	}
	stall := func(length time.Duration) func(*workload) {
		return func(w *workload) {
			w.counter("sent").Add(1)
			time.Sleep(length)
		}
	}
	repeat := func(times int) func(*workload) { return deliver(make([]string, 1+times)...) }
	refuse := func(w *workload) { w.note(sessionError{errors.New("refused"), unknownBroker, time.Now()}) }
	for name, tc := range map[string]struct {
		application, event string
		play               func(*workload)
		want               harm
	}{
		"one delivery":              {"amqp", "deployment", deliver("a"), ""},
		"no delivery":               {"amqp", "rolling-restart", deliver(), loss},
		"redelivery at a stop":      {"amqp-delayed", "rolling-restart", deliver("a", ""), ""},
		"redelivery without a stop": {"amqp-delayed", "deployment", deliver("a", ""), duplicate},
		"second copy":               {"amqp-delayed", "rolling-restart", deliver("a", "b"), duplicate},
		"more than the prefetch":    {"amqp-delayed", "rolling-restart", repeat(delayedBurst + 1), duplicate},
		"lost commit":               {"kafka-franz-go", "rolling-restart", repeat(1), duplicate},
		"own broker stops":          {"mqtt", "rolling-restart", disconnect(0, 1), ""},
		"once per stop and client":  {"mqtt", "rolling-restart", disconnect(0, 2*probeClients), ""},
		"once more":                 {"mqtt", "rolling-restart", disconnect(0, 2*probeClients+1), disconnection},
		"another broker stops":      {"mqtt", "rolling-restart", disconnect(1, 1), disconnection},
		"refused creation":          {"job-sqs", "broker-down", refuse, failure},
		"short wait":                {"go", "broker-down", stall(time.Second), ""},
		"long wait":                 {"go", "broker-down", stall(time.Minute), longWait},
	} {
		err := checkEvent(t, tc.application, tc.event, tc.play)
		if (err == nil) != (tc.want == "") || !strings.Contains(fmt.Sprint(err), string(tc.want)) {
			t.Errorf("%s: got %v, want %q", name, err, tc.want)
		}
	}
}

func TestRulesNameWhatExists(t *testing.T) {
	var names []string
	for name, a := range applications {
		names = append(names, name)
		if a.during != "" && !slices.Contains(eventNames(), a.during) {
			t.Errorf("%s runs during the unknown event %q", name, a.during)
		}
	}
	check := func(patterns string, known []string) {
		for pattern := range strings.SplitSeq(patterns, "|") {
			if !slices.ContainsFunc(known, func(name string) bool { return matchesName(pattern, name) }) {
				t.Errorf("%q matches none of %v", pattern, known)
			}
		}
	}
	for _, r := range unavoidable {
		if r.per == nil || len(r.most) == 0 {
			t.Errorf("%q has no bound", r.reason)
		}
		for patterns := range r.most {
			check(patterns, names)
		}
		check(r.events, eventNames())
	}
}

func TestComparisonWithRelease(t *testing.T) {
	fares := func(duplicates int, wait time.Duration) outcome {
		covered := finding{incident: incident{harm: duplicate}, reason: "unavoidable"}
		return outcome{"amqp": {findings: slices.Repeat([]finding{covered}, duplicates), longestWait: wait}}
	}
	release := fares(5, time.Second)
	if err := fares(8, 3*time.Second).compare(release); err != nil {
		t.Errorf("figures within the noise: %v", err)
	}
	for _, r := range unavoidable {
		many := outcome{"amqp": {findings: slices.Repeat([]finding{{incident{harm: duplicate}, "", r.reason}}, 100)}}
		if (many.compare(release) == nil) != r.sporadic {
			t.Errorf("%q must be left out of the comparison only if it is sporadic", r.reason)
		}
	}
	faulty := outcome{"amqp": {findings: []finding{{incident: incident{harm: failure}}}}}
	if err := fares(0, 0).compare(faulty); err != nil {
		t.Errorf("a release with a fault: %v", err)
	}
	for want, worse := range map[string]outcome{"100 duplicates": fares(100, 0), "14.0 s": fares(0, 14*time.Second)} {
		if err := worse.compare(release); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
