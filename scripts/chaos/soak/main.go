// Soak runs a secured cluster of broker processes with clients of every protocol, while an operator reconfigures the
// cluster and brokers are killed. It fails if a message is lost, duplicated or reordered against a guarantee, if a
// workload stops making progress, or if a broker exits or logs a panic.
//
// Each work_*.go file registers one workload; see the workload type for how to write one. The operator's steps are in
// steps.go. Soak is a module of its own so that the main module does not depend on the cloud SDKs.
package main

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

type options struct {
	binary    string
	time      time.Duration
	seed      uint64
	logs      string
	workloads []string
	steps     []string
	noisy     bool
	floods    []string
	cgroup    string
	endurance bool
	sick      bool
	faults    []string
	probes    []string

	ordinary     bool
	short        bool
	from         string
	applications []string
	events       []string

	sweep  time.Duration
	values string
	trial  bool
}

func (o options) logDir() string { return filepath.Join(o.logs, fmt.Sprint(o.seed)) }

func main() {
	serveVolumeIfChild()
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the broker binary")
	flag.DurationVar(&o.time, "time", 20*time.Minute, "duration of the steps or the traffic; 1h with -endurance")
	flag.Uint64Var(&o.seed, "seed", 0, "seed for the order and the targets of the steps; 0: random")
	flag.StringVar(&o.logs, "logs", "bin/soak-logs", "directory that receives the broker logs of a failed run")
	selection(&o.workloads, "workloads", slices.Sorted(maps.Keys(workloads)))
	selection(&o.steps, "steps", slices.Sorted(maps.Keys(steps)))
	flag.BoolVar(&o.noisy, "noisy", false,
		"instead of the steps, a tenant pushes against the limits of brokers with 512 MiB; others must see no error")
	selection(&o.floods, "floods", slices.Sorted(maps.Keys(floods)))
	flag.StringVar(&o.cgroup, "cgroup", measure.OwnCgroup(),
		"with -noisy, the directory in which to create the brokers' cgroups; cgroup v2 has no default")
	flag.BoolVar(&o.endurance, "endurance", false,
		"instead of the steps, clients come and go; the brokers' resources and latency must stay flat")
	flag.BoolVar(&o.sick, "sick", false,
		"instead of the steps, inject each of -faults once and time -probes; needs root, iproute2 and strace")
	selection(&o.faults, "faults", slices.Sorted(maps.Keys(faults)))
	selection(&o.probes, "probes", slices.Sorted(maps.Keys(probes)))
	flag.BoolVar(&o.ordinary, "ordinary", false,
		"instead of the steps, well-behaved -applications run through everyday -events, and must come to no harm")
	flag.BoolVar(&o.short, "short", false, "with -ordinary, run the short form, which needs no root and no idle machine")
	flag.StringVar(&o.from, "from", "", "with -ordinary, the binary of a release to compare with")
	selection(&o.applications, "applications", slices.Sorted(maps.Keys(applications)))
	selection(&o.events, "events", eventNames())
	flag.DurationVar(&o.sweep, "sweep", 0,
		"with -ordinary and -from, compare the builds for this long in trials that are drawn from the seed")
	flag.StringVar(&o.values, "values", "",
		"restrict the sweep, as in client=java,size=30KB+10MB; without -sweep, it ends when all pairs are covered"+
			describeDimensions())
	flag.BoolVar(&o.trial, "trial", false, "run the trial of -values on one build; the sweep does this for each run")
	flag.Parse()
	if o.sick && !isSet("workloads") {
		o.workloads = sickWorkloads
	}
	if !isSet("probes") {
		o.probes = defaultProbes
	}
	if o.endurance {
		if !isSet("time") {
			o.time = enduranceTime
		}
		if len(o.workloads) == len(workloads) {
			o.workloads = steadyWorkloads
		}
	}
	if o.noisy && len(o.workloads) == len(workloads) {
		o.workloads = quietWorkloads
	}
	if o.seed == 0 {
		o.seed = uint64(rand.Uint32()) + 1
	}
	if o.time > 0 && !isSet("floods") {
		o.floods = []string{o.floods[o.seed%uint64(len(o.floods))]}
	}
	procs.Main("soak", func(ctx context.Context) error { return run(ctx, o) })
}

func isSet(name string) (set bool) {
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}

// selection defines a flag that selects some of the known names. The default is all of them.
func selection(selected *[]string, name string, known []string) {
	*selected = known
	flag.Func(name, "comma-separated subset of "+strings.Join(known, ","), func(list string) error {
		if list == "" && (name == "workloads" || name == "floods") {
			*selected = nil
			return nil
		}
		*selected = slices.Compact(slices.Sorted(strings.SplitSeq(list, ",")))
		for _, s := range *selected {
			if !slices.Contains(known, s) {
				return fmt.Errorf("unknown name %q", s)
			}
		}
		return nil
	})
}
