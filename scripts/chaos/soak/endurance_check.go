package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/flotilla-log/flotilla/scripts/chaos/soak/internal/trend"
)

// quantity is something that is sampled, with the rules for it. One without rules is only shown.
type quantity struct {
	name    string
	flat    *trend.Tolerance // of the last third of the traffic over the first
	returns *trend.Tolerance // of the end over the baseline
	expires bool             // it must be 0 in the end
	ceiling float64          // of all samples; 0: none
	timed   bool             // its limit rises as much as controlTime does
	byNoise bool             // it may use only as much of flat as its own noise explains
}

func within(absolute, relative float64) *trend.Tolerance {
	return &trend.Tolerance{Absolute: absolute, Relative: relative}
}

var (
	// The histories of departed clients and the IDs of idempotent producers outlast the run. So does the tail cache.
	liveHeap = &quantity{name: "live heap, MiB", flat: within(3, 0), returns: within(6, 0)}
	// Clients that reconnect, and the controller, take their goroutines and descriptors to another broker.
	goroutines  = &quantity{name: "goroutines", flat: within(20, 0.15), returns: within(25, 0)}
	descriptors = &quantity{name: "descriptors", flat: within(15, 0.1), returns: within(15, 0)}
	// The first use of an operation or an error code adds a series for good, so those are counted separately.
	metricSeries    = &quantity{name: "metric series", flat: within(30, 0.05), returns: within(25, 0)}
	operationSeries = &quantity{name: "metric series of operations", flat: within(60, 0)}
	visitSeries     = &quantity{name: "metric series of visits", flat: within(50, 0.25), expires: true}
	journalSize     = &quantity{name: "journal, MiB", flat: within(0, 0), returns: within(0, 0)}
	logSize         = &quantity{name: "partition logs, MiB", flat: within(1, 0.1)}
	dataFiles       = &quantity{name: "files", flat: within(30, 0.1), returns: within(50, 0)}
	// The log of an internal partition is truncated by size, which an hour of this traffic does not reach.
	internalLogSize = &quantity{name: "partition logs, internal, MiB"}
	// A snapshot follows within a minute of every 4,096 entries, and leaves 4,096. That period is too long for a slope.
	metadataEntries = &quantity{name: "metadata log, entries", ceiling: 2*4096 + 1024}
	metadataWritten = &quantity{name: "metadata log, last index"}

	groupCount       = &quantity{name: "groups", flat: within(20, 0.2), expires: true}
	sessionCount     = &quantity{name: "MQTT sessions", flat: within(10, 0.2), expires: true}
	transactionCount = &quantity{name: "transactional IDs", flat: within(10, 0.2), expires: true}
	topicCount       = &quantity{name: "topics", flat: within(5, 0), returns: within(0, 0)}

	processorUse = &quantity{name: "processor, % of a core", flat: within(2, 0.5), timed: true}
	appendMean   = &quantity{name: "latency of appends, mean ms", flat: within(3, 1), timed: true}
	appendTail   = &quantity{name: "latency of appends, p99 ms", flat: within(20, 2), timed: true, byNoise: true}
	visitTime    = &quantity{name: "latency of visits, ms", flat: within(25, 1), timed: true}
	controlTime  = &quantity{name: "latency without a broker, ms"}
)

// series is a quantity of a broker, of the cluster or of a kind of visit.
type series struct {
	*quantity
	of string
}

var control = series{controlTime, "machine"}

// sample has the values of one moment.
type sample map[series]float64

func (s sample) sorted() []series {
	return slices.SortedFunc(maps.Keys(s), func(a, b series) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.of, b.of))
	})
}

// results are the samples that decide an endurance run.
type results struct {
	baseline, end sample
	steady        []sample      // after the warm-up
	span          time.Duration // of steady
}

func (r *results) values(s series) (values []float64) {
	for _, one := range r.steady {
		if v, ok := one[s]; ok {
			values = append(values, v)
		}
	}
	return values
}

// remains reports whether a series is too high after the clients have left.
func (r *results) remains(s series) bool {
	return s.expires && r.end[s] > 0 || s.returns != nil && r.end[s] > s.returns.Limit(r.baseline[s])
}

func (r *results) returned() bool { return !slices.ContainsFunc(r.end.sorted(), r.remains) }

// check prints a table of all series, and returns an error for each that breaks a rule.
func (r *results) check(out io.Writer) error {
	machine, err := trend.Of(r.values(control))
	if err != nil {
		return fmt.Errorf("after the warm-up: %w", err)
	}
	all := sample{}
	for _, one := range r.steady {
		maps.Copy(all, one)
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nquantity\tof\tbaseline\tfirst third\tsecond\tlast\tlimit\tper hour\tend\tresult")
	for _, s := range all.sorted() {
		cells, faults := r.checkSeries(s, machine.Slowdown())
		fault := strings.Join(faults, ", ")
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\n", s.name, s.of, r.baseline.cell(s), cells, r.end.cell(s),
			cmp.Or(strings.ToUpper(fault), "ok"))
		if fault != "" {
			err = errors.Join(err, fmt.Errorf("%s (%s): %s", s.name, s.of, fault))
		}
	}
	return errors.Join(err, table.Flush())
}

func (s sample) cell(of series) string {
	if v, ok := s[of]; ok && !of.timed {
		return fmt.Sprintf("%.1f", v)
	}
	return "-"
}

func (r *results) checkSeries(s series, slowdown float64) (cells string, faults []string) {
	values, shownLimit := r.values(s), "-"
	t, err := trend.Of(values)
	if err != nil {
		faults = append(faults, err.Error())
	}
	if s.flat != nil {
		limit := s.flat.Limit(t.First)
		if s.byNoise && err == nil {
			limit = min(limit, t.First*trend.ChanceRise(values))
		}
		if s.timed {
			limit *= slowdown
		}
		shownLimit = fmt.Sprintf("%.1f", limit)
		if t.Last > limit {
			faults = append(faults, "grows")
		}
	}
	if s.ceiling > 0 {
		shownLimit = fmt.Sprintf("%.1f", s.ceiling)
		if max(slices.Max(values), r.end[s]) > s.ceiling {
			faults = append(faults, "exceeds its limit")
		}
	}
	if r.remains(s) {
		faults = append(faults, "does not return")
	}
	perHour := t.Growth() / r.span.Hours()
	return fmt.Sprintf("%.1f\t%.1f\t%.1f\t%s\t%+.1f", t.First, t.Middle, t.Last, shownLimit, perHour), faults
}
