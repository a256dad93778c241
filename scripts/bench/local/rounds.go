package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// produced is a part of what 'flotilla bench produce' tells.
type produced struct {
	Seconds, BytesPerSecond float64
	AckLatency              struct{ P50Ms, P99Ms float64 }
	Brokers                 struct{ CPUSeconds, CPUSecondsPerGB float64 }
}

// produce runs 'flotilla bench produce' once, with these arguments and then the user's.
func produce(ctx context.Context, o options, cluster *procs.Cluster, args []string) (r produced, err error) {
	argv := []string{"bench", "produce", "--duration", o.time.String(), "-o", "json"}
	cmd := exec.CommandContext(ctx, o.binary, slices.Concat(argv, flagsFor(cluster), args, strings.Fields(o.extra))...)
	cmd.Stderr = os.Stderr
	stdout, err := cmd.Output()
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(stdout, &r); err != nil {
		return r, fmt.Errorf("%w in %q", err, stdout)
	}
	return r, nil
}

// flagsFor are the flags with which 'flotilla bench' finds a cluster and its processes.
func flagsFor(cluster *procs.Cluster) []string {
	var pids []string
	for i := range brokers {
		pids = append(pids, strconv.Itoa(cluster.Pid(i)))
	}
	return []string{"--brokers", strings.Join(cluster.Addrs(), ","), "--broker-pids", strings.Join(pids, ",")}
}

// ratios divides the results of each round.
func ratios(a, b []float64) []float64 {
	out := make([]float64, len(a))
	for i := range a {
		out[i] = a[i] / b[i]
	}
	return out
}

func median(x []float64) float64 {
	x = slices.Sorted(slices.Values(x))
	return x[len(x)/2]
}
