package rabbitmq

import (
	"maps"
	"slices"
	"sync"
)

// inbox collects what the server sends without a request. It keeps the order within each source, such as a consumer.
type inbox struct {
	mu    sync.Mutex
	lines map[string][]string
}

func (in *inbox) add(source, line string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.lines == nil {
		in.lines = map[string][]string{}
	}
	in.lines[source] = append(in.lines[source], source+": "+line)
}

// peek returns all lines, and their number for each source.
func (in *inbox) peek() (lines []string, counts map[string]int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	counts = map[string]int{}
	for _, source := range slices.Sorted(maps.Keys(in.lines)) {
		lines = append(lines, in.lines[source]...)
		counts[source] = len(in.lines[source])
	}
	return lines, counts
}

// discard removes the lines that peek has returned.
func (in *inbox) discard(counts map[string]int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for source, n := range counts {
		in.lines[source] = in.lines[source][n:]
	}
}
