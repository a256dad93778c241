package overview

import (
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// Each situation lasts for hours. Its alerts are checked only after settled, because they cannot tell the first pause
// of a job from a fault.
const (
	step             = api.HistoryStep
	settled, lasting = 130 * time.Minute, 260 * time.Minute
	// fault is when things go wrong.
	fault = 140 * time.Minute
)

// observed is what a situation has raised, and what Prometheus has scraped once a minute.
type observed struct {
	findings []finding
	series   map[string]string
}

type situation struct {
	name string
	play func() observed
}

type finding struct {
	Concern
	at time.Duration
}

func (f finding) String() string {
	return map[bool]string{true: "act now: ", false: "notice: "}[f.Urgent] + f.What
}

func (o *observed) note(at time.Duration, concerns ...Concern) {
	for _, c := range concerns {
		if c.What != "" {
			o.findings = append(o.findings, finding{c, at})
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
	// holdsAll is set for workers that take every message at once, and hold it until it is due.
	holdsAll bool
	// repeatsCommits is set for a member that commits its offsets in the background, whether they have changed or not.
	repeatsCommits bool
	// adjust changes the description of a group.
	adjust func(*api.GroupDescription)
}

func (a application) with(adjust func(*api.GroupDescription)) application {
	a.adjust = adjust
	return a
}

func noCommits(d *api.GroupDescription)  { d.Offsets[0].Offset = -1 }
func otherTopic(d *api.GroupDescription) { d.Offsets[0].MemberID = "" }

// olderCoordinator runs 0.8.0, which does not follow the offsets.
func olderCoordinator(d *api.GroupDescription) { d.Offsets[0].SeenTime, d.Offsets[0].GrowthTime = 0, 0 }

func push(s *api.Series, point int64) {
	s.Points = append(s.Points[max(0, len(s.Points)+1-trendPoints):], point)
}

// run calls look after each step with the arrival times of the backlog.
func (a application) run(look func(o *observed, at time.Duration, backlog []time.Duration, finished int)) observed {
	o := observed{series: map[string]string{}}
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

// asGroup has one member with one partition.
func (a application) asGroup(name string) situation { return group(name, []application{a}) }

// inPartition returns, for each step, what the coordinator says about a partition that the application reads.
func (a application) inPartition() (steps []api.GroupOffset) {
	var o api.GroupOffset
	o.Topic, o.CommitTime, o.SeenTime = "t", epoch.UnixMilli(), epoch.UnixMilli()
	a.run(func(_ *observed, at time.Duration, backlog []time.Duration, finished int) {
		now := epoch.Add(at).UnixMilli()
		if finished > 0 {
			o.CommitTime, o.SeenTime, o.GrowthTime = now, now, 0
		} else if int64(len(backlog)) > o.Lag {
			o.GrowthTime = now
		}
		if a.repeatsCommits {
			o.CommitTime = now
		}
		o.Lag, o.LagTime = int64(len(backlog)), ageOf(backlog, at)
		steps = append(steps, o)
	})
	return steps
}

// group takes the partitions of each member. The first one says when the members run, and adjusts the description.
func group(name string, members ...[]application) situation {
	return situation{name, func() observed {
		var partitions [][]api.GroupOffset
		var owners []string
		for i, own := range members {
			for _, a := range own {
				partitions, owners = append(partitions, a.inPartition()), append(owners, fmt.Sprint("worker-", i+1))
			}
		}
		lag, lagMs := api.Series{Measure: api.Lag}, api.Series{Measure: api.LagTime}
		first := members[0][0]
		var absent time.Duration
		return first.run(func(o *observed, at time.Duration, _ []time.Duration, _ int) {
			d := api.GroupDescription{Group: "g"}
			var records int64
			var age time.Duration
			for i, steps := range partitions {
				offset := steps[at/step]
				offset.Partition = int32(i)
				if first.running(at) > 0 {
					offset.MemberID = owners[i]
				}
				d.Offsets = append(d.Offsets, offset)
				records, age = records+offset.Lag, max(age, offset.LagTime)
			}
			push(&lag, records)
			push(&lagMs, age.Milliseconds())
			if first.running(at) == 0 {
				absent = at
			}
			for i := range len(members) * first.running(at) {
				d.Members = append(d.Members,
					api.GroupMember{MemberID: fmt.Sprint("worker-", i+1), ClientHost: "/h", Since: epoch.Add(absent)})
			}
			if first.adjust != nil {
				first.adjust(&d)
			}
			o.note(at, concernOfGroup(&d, []api.Series{lag, lagMs}, epoch.Add(at)))
			if first.adjust != nil { // the metrics do not know the members
				return
			}
			o.scrape(at, `consumergroup_lag{consumergroup="g",topic="t"}`, records)
			o.scrape(at, `consumergroup_lag_seconds{consumergroup="g",topic="t"}`, age.Seconds())
		})
	}}
}

// asQueue has one worker, which holds one message at a time.
func (a application) asQueue(name string) situation {
	return situation{name, func() observed {
		var progress readers.Tracker
		var total int64
		return a.run(func(o *observed, at time.Duration, backlog []time.Duration, finished int) {
			total += int64(finished)
			now := readers.Observation{At: epoch.Add(at), Backlog: int64(len(backlog)),
				AgeMs: ageOf(backlog, at).Milliseconds(), Finished: total}
			if !a.notReady {
				now.InFlight = min(now.Backlog, int64(a.running(at)))
				now.Ready = now.Backlog - now.InFlight
			}
			if a.holdsAll {
				now.InFlight, now.Ready = now.Backlog, 0
			}
			now.Delivered = total + now.InFlight
			progress.Observe(now)
			if stall, ok := progress.Stall(); ok {
				o.note(at, concernOfStall(readers.Entry{Topic: "q", Kind: readers.Queue, Name: "q", Stall: stall,
					Backlog: now.Backlog}))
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

func (a application) asDeadLetters(name string) situation { return a.asTarget(name, true) }

// asTarget is a queue to which a dead-letter exchange leads.
func (a application) asTarget(name string, failures bool) situation {
	return situation{name, func() observed {
		bytes := api.Series{Measure: api.ProducedBytes}
		return a.run(func(o *observed, at time.Duration, backlog []time.Duration, _ int) {
			bytes.Points = append(bytes.Points[max(0, len(bytes.Points)-api.HistoryPoints):], int64(a.arrive(at)))
			if len(backlog) > 0 && a.running(at) == 0 {
				o.note(at, concernOfDeadLetters(readers.Entry{Topic: "q", Failures: failures}, []api.Series{bytes}))
			}
			o.scrapeQueue(at, map[bool]string{true: "dead-letter-queue", false: "queue"}[failures], backlog)
		})
	}}
}

func diskWith(percentFree int64) situation {
	return situation{fmt.Sprintf("%d%% of a disk are free", percentFree), func() observed {
		var o observed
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
