package overview

import (
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// Each situation lasts for hours. Only the part after settled is judged, because the first pause of a job cannot be
// told from a fault.
const (
	step             = api.HistoryStep
	settled, lasting = 130 * time.Minute, 260 * time.Minute
	// fault is when things go wrong.
	fault = 140 * time.Minute
)

// observed is what a situation has raised, and what Prometheus has scraped once a minute.
type observed struct {
	findings map[string]bool
	series   map[string]string
}

type situation struct {
	name string
	play func() observed
}

func (o *observed) note(at time.Duration, concerns ...Concern) {
	for _, c := range concerns {
		if c.What != "" && at >= settled {
			o.findings[map[bool]string{true: "act now: ", false: "notice: "}[c.Urgent]+c.What] = true
		}
	}
}

func (o *observed) scrape(at time.Duration, metric string, value any) {
	if at%time.Minute == 0 {
		o.series[metric] += fmt.Sprint(value, " ")
	}
}

// count says how many messages arrive or are finished in the step that ends at a time.
type count func(at time.Duration) int

func every(period time.Duration, n int) count { return during(period, step, n) }

// during has n in each step of the first part of each period.
func during(period, part time.Duration, n int) count {
	return func(at time.Duration) int {
		if at%period < part {
			return n
		}
		return 0
	}
}

func never(time.Duration) int { return 0 }

func once(when time.Duration, n int) count {
	return func(at time.Duration) int { return every(24*time.Hour, n)(at + 24*time.Hour - when) }
}

// then changes from c to next at the time of the fault.
func (c count) then(next count) count {
	return func(at time.Duration) int {
		if at < fault {
			return c(at)
		}
		return next(at)
	}
}

var always = every(step, 1)

// application is a model of a reader and its producers.
type application struct {
	arrive, finish count
	// running is 0 while the reader has no worker or member.
	running count
	// notReady is set if the messages that wait are delayed, or wait for their next attempt.
	notReady bool
	// repeatsCommits is set for a member that commits its offsets in the background, whether they have changed or not.
	repeatsCommits bool
	// adjust changes the description of a group.
	adjust func(*api.GroupDescription)
}

func (a application) with(adjust func(*api.GroupDescription)) application {
	a.adjust = adjust
	return a
}

func noCommits(d *api.GroupDescription)  { d.Offsets[0].Offset, d.Offsets[1].Offset = -1, -1 }
func otherTopic(d *api.GroupDescription) { d.Offsets[0].MemberID, d.Offsets[1].MemberID = "", "" }

func push(s *api.Series, point int64) {
	s.Points = append(s.Points[max(0, len(s.Points)+1-api.HistoryPoints):], point)
}

// run calls look after each step with the arrival times of the backlog.
func (a application) run(look func(o *observed, at time.Duration, backlog []time.Duration, finished int)) observed {
	o := observed{map[string]bool{}, map[string]string{}}
	var backlog []time.Duration
	for at := time.Duration(0); at <= lasting; at += step {
		for range a.arrive(at) {
			backlog = append(backlog, at)
		}
		finished := min(a.finish(at), len(backlog))
		backlog = backlog[finished:]
		look(&o, at, backlog, finished)
	}
	return o
}

func ageOf(backlog []time.Duration, at time.Duration) time.Duration {
	if len(backlog) == 0 {
		return 0
	}
	return at - backlog[0]
}

var epoch = time.Unix(1_800_000_000, 0)

// asGroup has one member with two partitions. The member commits in the first, and the second waits meanwhile.
func (a application) asGroup(name string) situation {
	return situation{name, func() observed {
		lag, lagMs := api.Series{Measure: api.Lag}, api.Series{Measure: api.LagTime}
		commits := api.Series{Measure: api.CommittedRecords}
		var committed, absent time.Duration
		return a.run(func(o *observed, at time.Duration, backlog []time.Duration, finished int) {
			age := ageOf(backlog, at)
			push(&lag, int64(len(backlog)))
			push(&lagMs, age.Milliseconds())
			push(&commits, int64(finished))
			if finished > 0 || a.repeatsCommits {
				committed = at
			}
			d := api.GroupDescription{Group: "g", Offsets: make([]api.GroupOffset, 2)}
			d.Offsets[0].LagTime, d.Offsets[1].LagTime = age, age
			d.Offsets[0].CommitTime = epoch.Add(committed).UnixMilli()
			if a.running(at) > 0 {
				d.Members = []api.GroupMember{{MemberID: "m", Since: epoch.Add(absent)}}
				d.Offsets[0].MemberID, d.Offsets[1].MemberID = "m", "m"
			} else {
				absent = at
			}
			if a.adjust != nil {
				a.adjust(&d)
			}
			if at >= settled {
				o.note(at, concernOfGroup(&d, []api.Series{lag, lagMs, commits}, epoch.Add(at)))
			}
			if a.adjust != nil { // the metrics do not know the members
				return
			}
			o.scrape(at, `consumergroup_lag{consumergroup="g",topic="t"}`, len(backlog))
			o.scrape(at, `consumergroup_lag_seconds{consumergroup="g",topic="t"}`, age.Seconds())
		})
	}}
}

// asQueue has one worker, which holds one message at a time.
func (a application) asQueue(name string) situation {
	return situation{name, func() observed {
		var pace readers.Pace
		var total int64
		return a.run(func(o *observed, at time.Duration, backlog []time.Duration, finished int) {
			total += int64(finished)
			now := readers.Observation{At: epoch.Add(at), Backlog: int64(len(backlog)),
				AgeMs: ageOf(backlog, at).Milliseconds(), Finished: total}
			if !a.notReady {
				now.InFlight = min(now.Backlog, int64(a.running(at)))
				now.Ready = now.Backlog - now.InFlight
			}
			now.Delivered = total + now.InFlight
			pace.Observe(now)
			if stall, ok := pace.Stall(); ok {
				o.note(at, concernOfStall(readers.Entry{Topic: "q", Kind: readers.Queue, Name: "q", Stall: stall}))
			}
			o.scrapeQueue(at, "queue", backlog)
		})
	}}
}

func (o *observed) scrapeQueue(at time.Duration, kind string, backlog []time.Duration) {
	labels := fmt.Sprintf(`{topic="q",kind=%q,reader="q"}`, kind)
	o.scrape(at, "reader_backlog_messages"+labels, len(backlog))
	o.scrape(at, "reader_backlog_age_seconds"+labels, ageOf(backlog, at).Seconds())
}

func (a application) asDeadLetters(name string) situation {
	return situation{name, func() observed {
		bytes := api.Series{Measure: api.ProducedBytes}
		return a.run(func(o *observed, at time.Duration, backlog []time.Duration, _ int) {
			bytes.Points = append(bytes.Points[max(0, len(bytes.Points)-api.HistoryPoints):], int64(a.arrive(at)))
			if len(backlog) > 0 && a.running(at) == 0 {
				o.note(at, concernOfDeadLetters(readers.Entry{Topic: "q"}, []api.Series{bytes}))
			}
			o.scrapeQueue(at, "dead-letter-queue", backlog)
		})
	}}
}

func diskWith(percentFree int64) situation {
	return situation{fmt.Sprintf("%d%% of a disk are free", percentFree), func() observed {
		o := observed{findings: map[string]bool{}}
		o.note(settled, fullDisks([]api.Series{{Measure: api.DiskFree, Points: []int64{percentFree << 30}},
			{Measure: api.DiskTotal, Points: []int64{100 << 30}}})...)
		return o
	}}
}

// metrics is a situation that only Prometheus sees. A line has a series, a space and its values in promtool's notation.
func metrics(name string, lines ...string) situation {
	return situation{name, func() observed {
		o := observed{series: map[string]string{}}
		for _, line := range lines {
			metric, values, _ := strings.Cut(line, " ")
			o.series[metric] = values
		}
		return o
	}}
}

// lasts is a gauge that is 1 for some minutes from the fault on.
func lasts(metric string, minutes int) situation {
	return metrics(fmt.Sprintf("%s for %d minutes", metric, minutes),
		fmt.Sprintf("%s 0x139 %s0x120", metric, strings.Repeat("1 ", minutes)))
}

// rises is a counter that rises at the fault, and stays is one that has risen long before.
func rises(metric string) situation { return metrics(metric+" rises", metric+" 3x139 4x120") }
func stays(metric string) situation { return metrics(metric+" stays", metric+" 3 4x260") }
