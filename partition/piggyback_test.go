package partition

import (
	"fmt"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// offsetWords has a word about each batch: its offset.
type offsetWords struct {
	wordMachine
	results chan any
}

func (m *offsetWords) Piggyback(h record.Header, _ []byte) ([]byte, func(any)) {
	return fmt.Append([]byte{0xE1}, h.BaseOffset), func(result any) { m.results <- result }
}

// TestPiggyback: all replicas apply the command that came with a batch, also when they replay it. The leader's machine
// has the result before the producer has its answer.
func TestPiggyback(t *testing.T) {
	results := make(chan any, 100)
	c := newCluster(t, 3, func(c *Config) { c.Machine = &offsetWords{results: results} })
	for range 3 {
		c.mustAppend(recordtest.Batch(2, 8))
		var last any
		for len(results) > 0 {
			last = <-results
		}
		if _, ok := last.(string); !ok {
			t.Fatalf("the machine was told %v", last)
		}
	}
	follower := c.followers()[0]
	follower.crash(nil)
	follower.start()
	c.waitReplicated()
	for _, n := range c.running() {
		n.rep.state.mu.RLock()
		words, _ := n.rep.state.host.Checkpoint()
		n.rep.state.mu.RUnlock()
		if string(words) != "0 2 4" {
			t.Errorf("a replica has the words %q", words)
		}
	}
}
