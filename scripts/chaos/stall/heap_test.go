package stall

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// heapSample is a broker's memory after a garbage collection.
type heapSample struct {
	// live includes the stacks of goroutines, because the pools count them too.
	live, pooled int64
	sizes        map[string]float64 // of the heap, by the call stack that has allocated it
}

func (s heapSample) unaccounted() int64 { return s.live - s.pooled }

func byUnaccounted(a, b heapSample) int { return cmp.Compare(a.unaccounted(), b.unaccounted()) }

// sampleHeap returns the lower of two samples, with the highest use of the pools meanwhile. A buffer that has left a
// pool stays in a sync.Pool until the second collection, and a pool can fill and empty several times in a second.
func (c *cluster) sampleHeap(broker int) heapSample {
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	before, peak := c.pooled(broker), make(chan int64, 1)
	go func() { peak <- c.peakOfPools(ctx, broker) }()
	s := slices.MinFunc([]heapSample{c.collect(broker), c.collect(broker)}, byUnaccounted)
	cancel()
	s.pooled = max(before, <-peak, c.pooled(broker))
	return s
}

const poolGauge = "flotilla_memory_pool_used_bytes"

func (c *cluster) pooled(broker int) int64 { return int64(c.metric(broker, poolGauge)) }

// peakOfPools returns the highest use of the pools that it has seen when ctx ends.
func (c *cluster) peakOfPools(ctx context.Context, broker int) (peak int64) {
	for ctx.Err() == nil {
		all, _ := c.Metrics(ctx, broker) // a missing sample can only lower the peak
		peak = max(peak, int64(sumOf(all, poolGauge)))
		time.Sleep(10 * time.Millisecond)
	}
	return peak
}

// withExactHeap makes a broker stop during its collections. Otherwise the garbage that arises meanwhile counts as live.
func withExactHeap(_ int, argv []string) []string {
	return append([]string{"env", "GODEBUG=gcstoptheworld=1"}, argv...)
}

var profileTotals = regexp.MustCompile(`(?s)# HeapAlloc = (\d+).*# Stack = (\d+)`)

func (c *cluster) collect(broker int) heapSample {
	file := filepath.Join(c.t.TempDir(), "heap")
	must(c.t, c.Profile(c.t.Context(), broker, "heap?gc=1&debug=1", file))
	text, err := os.ReadFile(file)
	must(c.t, err)
	s := heapSample{sizes: sizesByStack(string(text))}
	totals := profileTotals.FindStringSubmatch(string(text))
	if totals == nil || len(s.sizes) == 0 {
		c.t.Fatalf("the heap profile has an unknown format: %.200s", text)
	}
	allocated, _ := strconv.ParseInt(totals[1], 10, 64) // both have only digits
	stacks, _ := strconv.ParseInt(totals[2], 10, 64)
	var estimate int64
	for _, size := range s.sizes {
		estimate += int64(size)
	}
	s.live = stacks + min(estimate, allocated) // the second is exact, but includes the garbage since the collection
	return s
}

var (
	profileRecord = regexp.MustCompile(`(?m)^([1-9]\d*): (\d+) \[.*\n((?:#\t.*\n)+)`)
	profileFrame  = regexp.MustCompile(`([^/\t]+)\+0x`)
)

func sizesByStack(profile string) map[string]float64 {
	const samplingBytes, depth = 512 << 10, 6
	sizes := map[string]float64{}
	for _, m := range profileRecord.FindAllStringSubmatch(profile, -1) {
		objects, _ := strconv.ParseFloat(m[1], 64)
		bytes, _ := strconv.ParseFloat(m[2], 64)
		var stack []string
		for _, frame := range profileFrame.FindAllStringSubmatch(m[3], depth) {
			stack = append(stack, frame[1])
		}
		sampled := 1 - math.Exp(-bytes/objects/samplingBytes) // the probability for an object of this size
		sizes[strings.Join(stack, " < ")] += bytes / sampled
	}
	return sizes
}

// top lists the call stacks that have allocated most of the live heap.
func (s heapSample) top() string {
	const lines = 8
	sizes := s.sizes
	stacks := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Compare(sizes[b], sizes[a]) })
	var text strings.Builder
	for _, stack := range stacks[:min(lines, len(stacks))] {
		fmt.Fprintf(&text, "%6.1f MiB  %s\n", sizes[stack]/mib, stack)
	}
	return text.String()
}
