package main

import (
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// levelGain is the gain in throughput from one pass to the next below which Kafka counts as warm.
const levelGain = 1.05

// compilersAtRest is the share of the machine, in percent, below which compiling no longer prolongs the warm-up.
const compilersAtRest = 4

// warmShare is the share of the remaining time, in percent, after which Kafka's warm-up starts no more trials.
const warmShare = 40

// warmUp is what Kafka achieved in each pass before the measurements.
type warmUp struct {
	passes    *report
	took      time.Duration
	compiling []float64 // percent of the machine, by pass
}

// warmBoth runs the trials without counting them. Kafka repeats them until its compilers rest, or -warm or warmShare
// has passed. Flotilla has no compiler, and only calibrates its loads.
func (c *config) warmBoth(ctx context.Context, ours, kafka *run, trials []trial) warmUp {
	w := warmUp{passes: newReport()}
	trials = c.warmTrials(trials)
	if len(trials) == 0 {
		return w
	}
	deadline, _ := ctx.Deadline()
	end := time.Now().Add(min(c.warm, time.Until(deadline)*warmShare/100))
	w.compiling, _ = kafka.untilCompilersRest(end, func() error { // the rounds report the end of ctx
		w.took += warmPass(ctx, *kafka, w.passes, trials, end)
		return ctx.Err()
	})
	clear(kafka.failures) // a trial that failed on a cold Kafka is still measured
	maps.Copy(ours.rates, kafka.rates)
	calibrated := slices.DeleteFunc(trials, func(t trial) bool { return !t.calibrated })
	warmPass(ctx, *ours, newReport(), calibrated, deadline)
	return w
}

// untilCompilersRest repeats a pass until the servers' JIT compilers rest, and starts none after end. It returns their
// share of the machine in each pass, in percent.
func (r *run) untilCompilersRest(end time.Time, pass func() error) (shares []float64, _ error) {
	pids := r.sys.pids()
	restore := favourCompilers(pids)
	defer restore()
	for time.Now().Before(end) {
		start, before := time.Now(), compilerCPU(pids)
		if err := pass(); err != nil {
			return shares, err
		}
		share := 100 * (compilerCPU(pids) - before) / time.Since(start).Seconds() / float64(runtime.NumCPU())
		shares = append(shares, share)
		progress("%s: its JIT compilers used %.1f%% of the machine", r.name, share)
		if len(shares) > 1 && share < compilersAtRest {
			break
		}
	}
	return shares, nil
}

// warmOnVolumes runs passes of some length so that the JVMs compile their code. Kafka repeats them until its compilers
// rest, or -warm has passed. Flotilla has one short pass, for the clients.
func (r *run) warmOnVolumes(ctx context.Context, pass func(context.Context, time.Duration) error) error {
	const forKafka, forClients = 40 * time.Second, 5 * time.Second
	if r.cfg.warm == 0 {
		return nil
	}
	if r.name != kafkaName {
		return pass(ctx, forClients)
	}
	shares, err := r.untilCompilersRest(time.Now().Add(r.cfg.warm), func() error {
		if err := r.cfg.setup.volumes[:servers].reclaim(ctx); err != nil {
			return err
		}
		return pass(ctx, forKafka)
	})
	r.report.notes += fmt.Sprintf("\nKafka's JIT compilers in each pass of the warm-up, in %% of the machine: %s.\n",
		series(shares))
	return err
}

// warmClient is the warm-up of a run without Kafka: one pass, in which the client's JVM compiles its code.
func (c *config) warmClient(ctx context.Context, r *run, trials []trial) {
	warmPass(ctx, *r, newReport(), c.warmTrials(trials), time.Now().Add(c.warm))
}

// warmTrials returns a new list of the trials that a warm-up runs.
func (c *config) warmTrials(trials []trial) []trial {
	return slices.DeleteFunc(selectedTrials(trials, c.rows), func(t trial) bool { return t.once || t.last || c.warm == 0 })
}

// warmPass runs trials into another report than the run's. It starts none after end.
func warmPass(ctx context.Context, r run, into *report, trials []trial, end time.Time) time.Duration {
	start := time.Now()
	r.report = into
	for _, t := range trials {
		if time.Now().Before(end) {
			_ = r.try(ctx, t, t.measure) // try prints the error, and a lasting one recurs in the measurement
		}
	}
	progress("%s: a warm-up pass took %.0f s", r.name, time.Since(start).Seconds())
	return time.Since(start)
}

// evidence lists Kafka's results in order of time, and says whether its throughput still rose after the warm-up.
func (w warmUp) evidence(measured *report) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n| Kafka, pass by pass | warm-up of %.0f s | measured |\n|---|---|---|\n", w.took.Seconds())
	var logGain, rates float64
	var keyed string
	for _, f := range w.passes.rows() {
		m := measured.figures[f.label]
		if f.better == neither || strings.Contains(f.label, ":") || m == nil || len(m.samples[kafkaName]) == 0 {
			continue
		}
		before, after := f.samples[kafkaName], m.samples[kafkaName]
		fmt.Fprintf(&b, "| %s (%s) | %s | %s |\n", f.label, f.unit, series(before), series(after))
		if f.better == more {
			perPass := math.Log(after[len(after)-1]/before[len(before)-1]) / float64(len(after))
			if f.label == keyedFullLabel {
				keyed = fmt.Sprintf("Under the keyed load alone it %s.\n", verdict(perPass))
			}
			logGain += perPass
			rates++
		}
	}
	if rates == 0 && w.took > 0 {
		return b.String() // only latencies were measured
	}
	if rates == 0 {
		return "\nKafka was not warmed up.\n"
	}
	if m := measured.figures[compilerLabel]; m != nil {
		fmt.Fprintf(&b, "| JIT compilers (%% of the machine) | %s | %s |\n",
			series(w.compiling), cell(m.samples[kafkaName]))
	}
	fmt.Fprintf(&b, "\nKafka's throughput %s (geometric mean of the rows).\n%s", verdict(logGain/rates), keyed)
	return b.String()
}

// verdict describes a gain per pass, which is given as its natural logarithm.
func verdict(logGain float64) string {
	gain, state := math.Exp(logGain), "had levelled"
	if gain > levelGain {
		state = "had NOT levelled"
	}
	return fmt.Sprintf("%s: %+.1f%% per pass after the warm-up", state, 100*(gain-1))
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
	for _, t := range compilerThreads(pids) {
		seconds += t.cpu
	}
	return seconds
}

// favourCompilers raises the priority of the compiler threads, which otherwise get a small share of a saturated
// machine. Without CAP_SYS_NICE it has no effect, and the warm-up takes longer.
func favourCompilers(pids []int) (restore func()) {
	threads := compilerThreads(pids)
	shift := func(by int) {
		for _, t := range threads {
			_ = syscall.Setpriority(syscall.PRIO_PROCESS, t.id, t.nice+by)
		}
	}
	shift(-10)
	return func() { shift(0) }
}

type compilerThread struct {
	id, nice int
	cpu      float64 // seconds
}

func compilerThreads(pids []int) (found []compilerThread) {
	for _, pid := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		for _, path := range threads {
			stat, _ := os.ReadFile(path) // the thread may have ended
			_, rest, _ := strings.Cut(string(stat), " CompilerThre) ")
			if fields := strings.Fields(rest); len(fields) > 16 {
				id, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
				nice, _ := strconv.Atoi(fields[16])
				user, _ := strconv.ParseFloat(fields[11], 64)
				system, _ := strconv.ParseFloat(fields[12], 64)
				found = append(found, compilerThread{id: id, nice: nice, cpu: (user + system) / 100})
			}
		}
	}
	return found
}
