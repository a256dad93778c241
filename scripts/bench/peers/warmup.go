package main

import (
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// levelGain is the gain in throughput from one pass to the next below which Kafka counts as warm.
const levelGain = 1.05

// compilersAtRest is the share of the machine, in percent, below which compiling no longer prolongs the warm-up.
const compilersAtRest = 4

// warmUp is what Kafka achieved in each pass before the measurements.
type warmUp struct {
	passes    *report
	took      time.Duration
	compiling []float64 // percent of the machine, by pass
}

// warmBoth runs the trials without counting them: once for Flotilla, and for Kafka until its compilers rest, -warm has
// passed, or the measurements need the remaining time.
func (c *config) warmBoth(ctx context.Context, ours, kafka *run, trials []trial) warmUp {
	pass := func(r run, into *report) time.Duration {
		start := time.Now()
		r.report = into
		for _, t := range trials {
			_ = r.try(ctx, t, t.measure) // try prints the error, and a lasting one recurs in the measurement
		}
		progress("%s: a warm-up pass took %.0f s", r.name, time.Since(start).Seconds())
		return time.Since(start)
	}
	w := warmUp{passes: newReport()}
	if c.warm == 0 {
		return w
	}
	end, _ := ctx.Deadline()
	for w.took < c.warm && ctx.Err() == nil {
		before := compilerCPU(kafka.sys.pids())
		took := pass(*kafka, w.passes)
		share := 100 * (compilerCPU(kafka.sys.pids()) - before) / took.Seconds() / float64(runtime.NumCPU())
		w.took, w.compiling = w.took+took, append(w.compiling, share)
		progress("%s: its JIT compilers used %.1f%% of the machine", kafka.name, share)
		// Still to come are Flotilla's pass and the rounds, each with two systems and the floors. The first pass is too
		// slow to plan with.
		const passesToCome = 1.2 + 2.8*roundsMin
		late := time.Until(end).Seconds() < took.Seconds()*(1+passesToCome)
		if len(w.compiling) > 1 && (share < compilersAtRest || late) {
			break
		}
	}
	maps.Copy(ours.rates, kafka.rates)
	pass(*ours, newReport())
	return w
}

// evidence lists Kafka's results in order of time, and says whether its throughput still rose after the warm-up.
func (w warmUp) evidence(measured *report) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n| Kafka, pass by pass | warm-up of %.0f s | measured |\n|---|---|---|\n", w.took.Seconds())
	var logGain, rates float64
	for _, f := range w.passes.rows() {
		m := measured.figures[f.label]
		if f.better == neither || strings.Contains(f.label, ":") || m == nil || len(m.samples[kafkaName]) == 0 {
			continue
		}
		before, after := f.samples[kafkaName], m.samples[kafkaName]
		fmt.Fprintf(&b, "| %s (%s) | %s | %s |\n", f.label, f.unit, series(before), series(after))
		if f.better == more {
			logGain += math.Log(after[len(after)-1]/before[len(before)-1]) / float64(len(after))
			rates++
		}
	}
	if rates == 0 {
		return "\nKafka was not warmed up.\n"
	}
	if m := measured.figures[compilerLabel]; m != nil {
		fmt.Fprintf(&b, "| JIT compilers (%% of the machine) | %s | %s |\n",
			series(w.compiling), cell(m.samples[kafkaName]))
	}
	gain, verdict := math.Exp(logGain/rates), "had levelled"
	if gain > levelGain {
		verdict = "had NOT levelled"
	}
	fmt.Fprintf(&b, "\nKafka's throughput %s: %+.1f%% per pass after the warm-up (geometric mean of the rows).\n",
		verdict, 100*(gain-1))
	return b.String()
}

func series(samples []float64) string {
	var shown []string
	for _, v := range samples {
		shown = append(shown, show(v))
	}
	return strings.Join(shown, "; ")
}

// compilerCPU returns the seconds of CPU that HotSpot's compiler threads have used in some processes.
func compilerCPU(pids []int) (seconds float64) {
	for _, pid := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		for _, path := range threads {
			stat, _ := os.ReadFile(path) // the thread may have ended
			_, rest, _ := strings.Cut(string(stat), " CompilerThre) ")
			if fields := strings.Fields(rest); len(fields) > 12 {
				user, _ := strconv.ParseFloat(fields[11], 64)
				system, _ := strconv.ParseFloat(fields[12], 64)
				seconds += (user + system) / 100
			}
		}
	}
	return seconds
}
