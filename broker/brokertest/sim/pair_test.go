package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Elections and lost packets differ between any two runs. So a harm fails a pair only if none of several controls
// shares it, and if it recurs in another run with the automation.
const (
	controlsMax, repeatsMax = 5, 3
	// controlStretch makes the fault of each further control last longer. A lease that expires just before the end of
	// the fault in one run then does so in a control too.
	controlStretch = 500 * milli
	// layoutTries bounds the runs that end early because the brokers have other duties than in the first run.
	layoutTries = 4
)

// runOnce is one run of a schedule, with its log.
type runOnce func(Pair) (Result, []byte)

// runPair begins anew if the first run had a layout that the controls do not get.
func runPair(run runOnce) (Result, []byte) {
	return runOnce(func(Pair) (Result, []byte) { return run.compare() }).inSameLayout(Pair{})
}

// compare returns the result of the first run, to which it adds the verdict of the comparison.
func (run runOnce) compare() (Result, []byte) {
	on, log := run(Pair{})
	if on.Verdict != "ok" {
		return on, log
	}
	var controls []*Outcome
	for i := range controlsMax {
		first := *on.Outcome
		first.Lasted += time.Duration(i) * controlStretch
		off, offLog := run.inSameLayout(Pair{Control: true, Repeats: &first})
		if off.Verdict != "ok" {
			off.Problems = slices.Insert(off.Problems, 0, "in the control, with the automation off:")
			return off, offLog
		}
		if i == 0 {
			log = fmt.Appendf(log, "\ntimeline of the control\n%s\n\nlogs of the control\n%s",
				strings.Join(off.Timeline, "\n"), offLog)
		}
		controls = append(controls, off.Outcome)
		on.Checked["controls of pairs"]++
		if len(on.Outcome.worseThan(controls...)) == 0 {
			return on, log
		}
	}
	harms := on.Outcome.worseThan(controls...)
	finding := on.Outcome.explain(harms)
	for range repeatsMax {
		again, againLog := run.inSameLayout(Pair{Repeats: on.Outcome})
		if again.Verdict == "FAIL" {
			return again, againLog
		}
		if again.Verdict == "ok" && recurs(harms, again.Outcome.worseThan(controls...)) {
			on.Verdict = "FAIL"
			on.Problems = []string{"the automation did harm that no control has:", finding}
			return on, log
		}
	}
	on.Problems = []string{"unconfirmed: only one run was worse than the controls:", finding}
	return on, log
}

func (run runOnce) inSameLayout(p Pair) (r Result, log []byte) {
	for range layoutTries {
		r, log = run(p)
		if !strings.Contains(strings.Join(r.Problems, "\n"), errOtherLayout.Error()) {
			return r, log
		}
	}
	r.Verdict = "INVALID"
	return r, log
}

// pairsUntil runs the named pairs, unless -sim.first is set, and then random ones.
func (s *suite) pairsUntil(end time.Time, first uint64) {
	named := slices.Concat(pairScenarios, sickScenarios)
	s.all(when(*simFirst == 0, len(named)), func(i int) (string, uint64) {
		return named[i].Name, when(time.Now().Before(end), uint64(1))
	})
	s.until(end, *simMost, first)
}

// outage is an Outcome with a write in each second of a minute, except between two of them.
func outage(from, to time.Duration) *Outcome {
	o := &Outcome{Observed: time.Minute, Writes: map[string][]time.Duration{"p": nil}}
	for at := second; at < o.Observed; at += second {
		if at <= from*second || at >= to*second {
			o.Writes["p"] = append(o.Writes["p"], at)
		}
	}
	return o
}

func TestVerdictOfAPair(t *testing.T) {
	loss := func(what string, at time.Duration) *Outcome {
		return &Outcome{Losses: map[string]time.Duration{what: at}}
	}
	type runs []*Outcome // the last one repeats
	none, will := outage(0, 0), loss("will", second)
	erratic := outage(30, 45)
	erratic.Erratic = true
	expired := func(erratic bool, what string) *Outcome {
		return &Outcome{Losses: will.Losses, Erratic: erratic, Expired: []string{what}}
	}
	leases := func(all ...string) *Outcome {
		o := &Outcome{Losses: map[string]time.Duration{}, Expired: all}
		for _, what := range all {
			o.Losses[what] = second
		}
		return o
	}
	// twoFaults has a second fault at 30 s. Broker 3 then leads the partition q.
	twoFaults := func(p, q *Outcome, leaderOfP api.BrokerID) *Outcome {
		return &Outcome{Observed: time.Minute, Second: 30 * second,
			Leaders: map[string]api.BrokerID{"p": leaderOfP, "q": 3},
			Writes:  map[string][]time.Duration{"p": p.Writes["p"], "q": q.Writes["p"]}}
	}
	struck := outage(30, 45)
	for _, c := range []struct {
		name    string
		on, off runs
		want    string
	}{
		{"no harm", runs{none}, runs{will}, "ok"},
		{"a loss", runs{will}, runs{none}, "FAIL"},
		{"another loss", runs{will}, runs{loss("queue", second)}, "FAIL"},
		{"the same loss later", runs{will}, runs{loss("will", time.Minute)}, "ok"},
		{"a loss that some controls have", runs{will}, runs{none, none, will}, "ok"},
		{"a loss that does not recur", runs{will, none}, runs{none}, "ok"},
		{"a loss that recurs", runs{will, none, will}, runs{none}, "FAIL"},
		{"a lease that expires under an erratic fault", runs{expired(true, "will")}, runs{none}, "ok"},
		{"the same under a steady fault", runs{expired(false, "will")}, runs{none}, "FAIL"},
		{"another loss beside such a lease", runs{expired(true, "client")}, runs{none}, "FAIL"},
		{"the lease of another sick broker", runs{leases("1", "2")}, runs{leases("1", "3")}, "ok"},
		{"one more lease", runs{leases("1", "2")}, runs{leases("3")}, "FAIL"},
		{"a loss in place of a lease", runs{will}, runs{leases("3")}, "FAIL"},
		{"an election", runs{outage(5, 11)}, runs{none}, "ok"},
		{"a slightly longer outage", runs{outage(0, 35)}, runs{outage(1, 30)}, "ok"},
		{"a much longer outage", runs{outage(0, 45)}, runs{outage(1, 30)}, "FAIL"},
		{"an outage at another time", runs{outage(5, 20)}, runs{outage(30, 45)}, "FAIL"},
		{"the same with an erratic fault", runs{outage(5, 20)}, runs{erratic}, "ok"},
		{"a move to the next victim", runs{twoFaults(struck, struck, 3)}, runs{twoFaults(none, struck, 2)}, "ok"},
		{"a move to another broker", runs{twoFaults(struck, struck, 1)}, runs{twoFaults(none, struck, 2)}, "FAIL"},
		{"no move", runs{twoFaults(struck, struck, 3)}, runs{twoFaults(none, struck, 3)}, "FAIL"},
		{"a victim that serves the control", runs{twoFaults(struck, none, 3)}, runs{twoFaults(none, none, 2)}, "FAIL"},
		{"a wait before the second fault", runs{twoFaults(outage(25, 45), struck, 3)},
			runs{twoFaults(none, struck, 2)}, "FAIL"},
		{"no write at all", runs{outage(0, 60)}, runs{none}, "FAIL"},
	} {
		count := map[bool]int{}
		got, _ := runPair(func(p Pair) (Result, []byte) {
			all := map[bool]runs{false: c.on, true: c.off}[p.Control]
			outcome := all[min(count[p.Control], len(all)-1)]
			count[p.Control]++
			return Result{Verdict: "ok", Outcome: outcome, Checked: map[string]int{}}, nil
		})
		if got.Verdict != c.want {
			t.Errorf("%s: got %s %v, want %s", c.name, got.Verdict, got.Problems, c.want)
		}
	}
}
