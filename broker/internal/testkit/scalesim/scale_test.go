package scalesim

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

var (
	full       = flag.Bool("scale", false, "run TestScale")
	brokers    = flag.Int("brokers", 100, "brokers, at least 3")
	partitions = flag.Int("partitions", 100_000, "partitions, at least 1,000")
	perTopic   = flag.Int("per-topic", 1000, "partitions of the topics that fill the cluster")
	cores      = flag.Int("cores", 4, "cores per broker")
	syncDelay  = flag.Duration("sync", time.Millisecond, "time of one fsync")
	latency    = flag.Duration("latency", 500*time.Microsecond, "one-way delay between brokers")
	gigabits   = flag.Float64("gbit", 10, "network bandwidth per broker in Gbit/s")
	costsFile  = flag.String("costs", "testdata/costs.json", "calibrated costs, in nanoseconds and bytes")
	logLevel   = flag.String("log", "off", "log level of the simulated brokers")

	calibrate = flag.Bool("calibrate", false, "run TestCalibrate, which rewrites the file of costs")
	program   = flag.String("flotilla", "", "binary to measure; empty: use the recorded runs")
	sizes     = flag.String("sizes", "3x1000,10x500,20x300",
		"real clusters as BROKERSxPARTITIONS; costs are fitted to the first two, and the rest check the fit")
	idleTime = flag.Duration("idle", 10*time.Second, "how long idle real brokers are observed")
)

func hardware() Hardware {
	return Hardware{Cores: *cores, Sync: *syncDelay, Latency: *latency, BytesPerSecond: *gigabits * 1e9 / 8}
}

func logger() hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Level: hclog.LevelFromString(*logLevel), TimeFormat: "04:05.000"})
}

// bubble empties the transport's pools first, as they may hold channels of an earlier bubble.
func bubble(t *testing.T, f func(*testing.T)) {
	runtime.GC()
	runtime.GC()
	synctest.Test(t, f)
}

func load[T any](t *testing.T, file string) (v T) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(data, &v)
	}
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func save(t *testing.T, file string, v any) {
	t.Helper()
	data, err := json.MarshalIndent(v, "", "  ")
	if err == nil {
		err = os.WriteFile(file, append(data, '\n'), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestScale is 'make scale'. It prints a row for each event, and fails if a failover misses its aim.
func TestScale(t *testing.T) {
	if !*full {
		t.Skip("needs -scale")
	}
	if *brokers < zones || *partitions < 1000 || *perTopic < 1 || *cores < 1 || *gigabits <= 0 {
		t.Fatal("needs at least 3 brokers and 1,000 partitions, and positive -per-topic, -cores and -gbit")
	}
	debug.SetMemoryLimit(6 << 30)
	debug.SetGCPercent(200)
	costs := load[Costs](t, *costsFile)
	costs.Measured = 1
	var machine *sharedMachine
	bubble(t, func(t *testing.T) {
		c := New(*brokers, hardware(), costs, logger())
		defer c.Close()
		machine = c.machine
		fmt.Printf("%d brokers, %+v, voters by zone %v\n", *brokers, hardware(), c.VotersByZone())
		runEvents(t, c)
	})
	fmt.Printf("Snapshot: %+v\nPer broker: %d MB resident when idle, plus %d MB of live heap for the metadata\n",
		machine.snapshotCost(), costs.memory(Size{*brokers, *partitions})/1e6, machine.heapBytes()/1e6)
}

func runEvents(t *testing.T, c *Cluster) {
	fmt.Printf("%-36s %7s %9s %8s %8s %9s %8s %8s | controller: %6s %7s %8s\n", "event", "s", "elections", "commands",
		"writes", "messages", "MB", "CPU s", "CPU s", "MB", "plan ms")
	show := func(name string, r Result, times int64) {
		n := float64(times)
		fmt.Printf("%-36s %7.3f %9d %8d %8d %9d %8.2f %8.3f | %18.3f %7.2f %8.2f\n", name, r.Time.Seconds()/n,
			r.Elections/times, r.Commands/times, r.LogWrites/times, r.Messages/times, float64(r.Bytes)/1e6/n,
			r.CPU.Seconds()/n, r.ControllerCPU.Seconds()/n, float64(r.ControllerBytes)/1e6/n, r.Planning.Seconds()*1e3/n)
		if r.Moves+r.FalseAlarms > 0 {
			t.Errorf("%s: %d replicas moved, and live brokers were suspected %d times", name, r.Moves, r.FalseAlarms)
		}
	}
	run := func(name string, aim time.Duration, event func()) {
		r := c.Measure(event)
		if show(name, r, 1); aim > 0 && r.Time > aim {
			t.Errorf("%s took %v; the aim is %v", name, r.Time, aim)
		}
	}
	second := func() { time.Sleep(time.Second) }
	for _, total := range []int{1000, *partitions} {
		run(fmt.Sprintf("fill to %d partitions", total), 0, func() { c.Fill(total, *perTopic) })
		second()
		run("  idle", 0, second)
		const topics = 5
		show("  create a topic of 12 partitions", c.Measure(func() {
			for range topics {
				c.CreateTopic(12)
			}
		}), topics)
	}
	run("small change", 0, c.Change)
	run("20 read barriers on every broker", 0, func() { c.Read(20) })
	for _, powerLoss := range []bool{false, true} {
		how := map[bool]string{false: "killed", true: "loses power"}[powerLoss]
		run("broker "+how, 5*time.Second, func() { c.LoseBroker(powerLoss) })
		c.Restart()
		second()
		run("controller "+how, 5*time.Second, func() { c.LoseController(powerLoss) })
		if !powerLoss {
			c.Restart()
			second()
		}
	}
	c.KillAll()
	run("restart after killing all", 0, c.Restart)
	second()
	run("controller's zone loses power", 30*time.Second, c.LoseZone)
	run("  until it is marked offline", 0, c.AwaitOffline)
}

// TestCalibrate is 'make scale-calibrate'.
func TestCalibrate(t *testing.T) {
	if !*calibrate {
		t.Skip("needs -calibrate")
	}
	var runs []Run
	for name := range strings.SplitSeq(*sizes, ",") {
		var s Size
		_, err := fmt.Sscanf(name, "%dx%d", &s.Brokers, &s.Partitions)
		if err != nil || s.Brokers < zones || s.Partitions <= sparsePartitions || s.Partitions%topicPartitions != 0 {
			t.Fatalf("size %q: want BROKERSxPARTITIONS, with at least 3 brokers and 300, 400, ... partitions", name)
		}
		file := "testdata/real-" + name + ".json"
		if *program != "" {
			r, err := MeasureReal(t.Context(), *program, s, *idleTime)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			save(t, file, r)
		}
		runs = append(runs, load[Run](t, file))
	}
	if len(runs) < 2 || runs[0].Brokers >= runs[1].Brokers {
		t.Skip("a fit needs two sizes, the second with more brokers")
	}
	bubble(t, func(t *testing.T) {
		costs := Fit(runs[0], runs[1])
		save(t, *costsFile, costs)
		fmt.Printf("%+v\n", costs)
		for i, r := range runs {
			fmt.Printf("\n%d brokers, %d partitions, used for the fit: %t; real / simulated\n",
				r.Brokers, r.Partitions, i < 2)
			compare(r, Simulate(r, costs))
		}
	})
}

func compare(r, s Run) {
	fmt.Printf("%-20s %6.2f / %5.2f cores   %d / %d MB per broker\n", "idle", r.Idle.cores(), s.Idle.cores(),
		r.IdleBytes/1e6, s.IdleBytes/1e6)
	row := func(name string, r, s Usage) {
		fmt.Printf("%-20s %6.2f / %5.2f s   %6.2f / %5.2f CPU s\n", name, r.Time.Seconds(), s.Time.Seconds(),
			r.CPU.Seconds(), s.CPU.Seconds())
	}
	row(fmt.Sprint(changes, " changes"), r.Changes, s.Changes)
	row("create all", r.Create, s.Create)
	row("broker killed", r.Kill, s.Kill)
	row("restart all", r.Restart, s.Restart)
	row("zone falls silent", r.Zone, s.Zone)
}
