package stall

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// heapSample is a broker's memory after a garbage collection.
type heapSample struct {
	// live includes the stacks of goroutines, because the pools count them too.
	live, pooled int64
	profile      string
}

func (s heapSample) unaccounted() int64 { return s.live - s.pooled }

func byUnaccounted(a, b heapSample) int { return cmp.Compare(a.unaccounted(), b.unaccounted()) }

// sampleHeap returns the lower of two samples. It takes two collections to empty a sync.Pool, and garbage that arises
// during a collection survives it.
func (c *cluster) sampleHeap(broker int) heapSample {
	return slices.MinFunc([]heapSample{c.collect(broker), c.collect(broker)}, byUnaccounted)
}

var liveMemory = regexp.MustCompile(`# (?:HeapAlloc|Stack) = (\d+)`)

func (c *cluster) collect(broker int) heapSample {
	const gauge = "flotilla_memory_pool_used_bytes"
	before, file := c.metric(broker, gauge), filepath.Join(c.t.TempDir(), "heap")
	must(c.t, c.Profile(c.t.Context(), broker, "heap?gc=1&debug=1", file))
	text, err := os.ReadFile(file)
	must(c.t, err)
	s := heapSample{pooled: int64(max(before, c.metric(broker, gauge))), profile: string(text)}
	for _, m := range liveMemory.FindAllStringSubmatch(s.profile, -1) {
		n, _ := strconv.ParseInt(m[1], 10, 64) // it has only digits
		s.live += n
	}
	if s.live == 0 {
		c.t.Fatalf("the heap profile has no totals: %.200s", text)
	}
	return s
}

var (
	profileRecord = regexp.MustCompile(`(?m)^([1-9]\d*): (\d+) \[.*\n((?:#\t.*\n)+)`)
	profileFrame  = regexp.MustCompile(`([^/\t]+)\+0x`)
)

// top lists the call stacks that have allocated most of the live heap.
func (s heapSample) top() string {
	const samplingBytes, depth, lines = 512 << 10, 6, 8
	sizes := map[string]float64{}
	for _, m := range profileRecord.FindAllStringSubmatch(s.profile, -1) {
		objects, _ := strconv.ParseFloat(m[1], 64)
		bytes, _ := strconv.ParseFloat(m[2], 64)
		var stack []string
		for _, frame := range profileFrame.FindAllStringSubmatch(m[3], depth) {
			stack = append(stack, frame[1])
		}
		sampled := 1 - math.Exp(-bytes/objects/samplingBytes) // the probability for an object of this size
		sizes[strings.Join(stack, " < ")] += bytes / sampled
	}
	stacks := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Compare(sizes[b], sizes[a]) })
	var text strings.Builder
	for _, stack := range stacks[:min(lines, len(stacks))] {
		fmt.Fprintf(&text, "%6.1f MiB  %s\n", sizes[stack]/mib, stack)
	}
	return text.String()
}
