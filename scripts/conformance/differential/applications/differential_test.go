package applications

import (
	"context"
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

var (
	longFlag = flag.Bool("long", false, "also replay the scenarios that take long or need rskafka, as -real does")
	jobsFlag = flag.Int("jobs", 8, "how many scenarios run at a time")
)

func TestDifferential(t *testing.T) {
	w := &world{drivers: newDrivers(t), t: t}
	harness.Run(t, harness.Suite{
		Server: "Kafka", SharedList: "../kafka", StartReal: startKafka, StartFlotilla: w.startFlotilla,
		Open: func(_ context.Context, server *harness.Server, namespace string) (harness.Session, error) {
			return w.open(server, namespace)
		},
		Generate: generate, GoldenSeeds: 8, Quiet: 200 * time.Millisecond, Parallel: *jobsFlag,
		Replays: func(s harness.Scenario) bool { return *longFlag || isShort(s) },
	})
	if !t.Failed() { // A scenario that differs ends before its remaining calls.
		t.Run("Methods", func(t *testing.T) { checkMethods(t, w.drivers) })
	}
}

func isShort(s harness.Scenario) bool {
	needsRust := slices.ContainsFunc(s.Steps, func(step harness.Step) bool { return step.Arg(0) == "rskafka" })
	return !needsRust && !s.Exclusive && !strings.HasPrefix(s.Name, "long-")
}
