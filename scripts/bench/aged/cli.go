package main

// These rows measure with 'flotilla bench'. They also run on other systems than Linux.

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

const syncsMetric = "flotilla_disk_sync_duration_seconds_count"

func (t *trial) benchPeriod() time.Duration { return cmp.Or(t.period, 10*time.Second) }

// benchCommand returns a 'flotilla bench' for the cluster. Unless it consumes, the user's flags come last.
func (t *trial) benchCommand(ctx context.Context, args ...string) *exec.Cmd {
	var pids []string
	for _, pid := range t.pids() {
		pids = append(pids, strconv.Itoa(pid))
	}
	argv := slices.Concat([]string{"bench"}, args, t.clientFlags,
		[]string{"--brokers", strings.Join(t.cluster.Addrs(), ","), "--broker-pids", strings.Join(pids, ",")})
	if args[0] != "consume" {
		argv = slices.Concat(argv, []string{"--duration", t.benchPeriod().String()}, strings.Fields(t.benchFlags))
	}
	cmd := exec.CommandContext(ctx, t.binary, argv...)
	cmd.Stderr = os.Stderr
	return cmd
}

// benchCommands produces, consumes those records, and measures latencies. The commands print their own reports.
func (t *trial) benchCommands(ctx context.Context) error {
	step := func(profiled time.Duration, args ...string) error {
		if t.profiles != "" {
			args = append(args, "--cpuprofile", t.profileFile(args[0]+"-client"))
		}
		cmd := t.benchCommand(ctx, args...)
		cmd.Stdout = os.Stdout
		return t.profiled(ctx, args[0], profiled, cmd.Run)
	}
	if err := step(t.benchPeriod()-time.Second, "produce", "records", "--keep"); err != nil {
		return err
	}
	if err := step(2*time.Second, "consume", "records"); err != nil {
		return err
	}
	if err := t.admin.DeleteTopic(ctx, "records"); err != nil {
		return err
	}
	return step(t.benchPeriod()-time.Second, "latency", "times")
}

// trickled is a part of the report of 'flotilla bench produce', and the syncs of all brokers meanwhile.
type trickled struct {
	Seconds    float64
	AckLatency struct{ P50Ms, P99Ms float64 }
	Brokers    struct{ CPUSeconds float64 }
	syncs      float64
}

// compareFlush records what it costs to wait for the disks. Round 0 creates the topics, and does not count.
func (t *trial) compareFlush(ctx context.Context) error {
	for round := range 1 + cmp.Or(t.rounds, 5) {
		synced, err := t.trickle(ctx, "quorum")
		if err != nil {
			return err
		}
		cached, err := t.trickle(ctx, "os")
		if err != nil {
			return err
		}
		if round == 0 {
			continue
		}
		t.noteTrickle("flush=quorum", synced)
		t.noteTrickle("flush=os", cached)
		t.note("Ratio of p50", synced.AckLatency.P50Ms/cached.AckLatency.P50Ms)
		t.note("Ratio of p99", synced.AckLatency.P99Ms/cached.AckLatency.P99Ms)
	}
	return nil
}

// trickle sends records to so many partitions that nearly every record is a batch of its own.
func (t *trial) trickle(ctx context.Context, flush string) (r trickled, _ error) {
	before, err := t.cluster.Sum(ctx, syncsMetric)
	if err != nil {
		return r, err
	}
	out, err := t.benchCommand(ctx, "produce", "trickle-"+flush, "--set", "flush="+flush, "--keep", "-o", "json",
		"--rate", strconv.Itoa(t.scaled(3000)), "--partitions", strconv.Itoa(t.scaled(300)), "--keys", "1000000",
		"--record-bytes", "100").Output()
	if err != nil {
		return r, fmt.Errorf("flush=%s: %w", flush, err)
	}
	if err := json.Unmarshal(out, &r); err != nil {
		return r, fmt.Errorf("%w in %q", err, out)
	}
	after, err := t.cluster.Sum(ctx, syncsMetric)
	r.syncs = after - before
	return r, err
}

func (t *trial) noteTrickle(name string, r trickled) {
	t.note(name+": p50, ms", r.AckLatency.P50Ms)
	t.note(name+": p99, ms", r.AckLatency.P99Ms)
	t.note(name+": syncs/s of each broker", r.syncs/float64(len(t.pids()))/r.Seconds)
	t.note(name+": CPU of all brokers, % of a core", 100*r.Brokers.CPUSeconds/r.Seconds)
}
