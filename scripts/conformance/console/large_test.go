package browsertest

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

var (
	measure    = flag.Bool("measure", false, "measure how long pages take, and what open ones cost")
	partitions = flag.Int("partitions", 150, "with -measure: how many there are, in topics of 50; 5000 need some minutes")
	groups     = flag.Int("groups", 10, "with -measure: how many groups have committed offsets")
	browsers   = flag.Int("browsers", 50, "with -measure: how many have the first page open")
)

// TestMeasure says how long pages take from the click to the last thing drawn, how much of that is the broker's work,
// and what open browsers cost the brokers.
func TestMeasure(t *testing.T) {
	if !*measure {
		t.Skip("-measure does this; it needs a quiet machine")
	}
	browser := chromium(t)
	c := start(t)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	c.fill(ctx)
	go c.traffic(ctx)

	p := open(t, browser, c.MetricsAddr(0))
	const rounds = 5
	for _, path := range []string{"/?", "/topics?", "/topic?name=topic-001", "/groups?", "/group?name=group-0001",
		"/queues?", "/records?topic=topic-001", "/operate?", "/do?action=elect", "/do?action=decommission&plan=1&broker=1"} {
		best := timing{Load: 1e9}
		for i := range rounds { // what else the machine does makes some slower
			p.visit(fmt.Sprintf("%s&round=%d", path, i)) // so that the broker makes it anew
			if one := ask[timing](p, timingOf); one.Load < best.Load {
				best = one
			}
		}
		t.Logf("%-38s %4.0f ms, %.0f of them the broker's; %.0f kB", path, best.Load, best.Broker, best.KB)
	}
	p.visit("/static/icon.svg") // which asks for nothing

	const long = 20 * time.Second
	before := c.cpu(long)
	closeAll := openMany(ctx, *browsers, "http://"+c.MetricsAddr(0)+"/")
	busy := c.cpu(long)
	made := closeAll()
	after := c.cpu(long) // brokers grow calmer for a while after much was created
	percent := func(d time.Duration) float64 { return 100 * d.Seconds() / long.Seconds() }
	t.Logf("with %d browsers on the first page, the brokers use %.1f %% of a core; before %.1f %%, and after it %.1f %%",
		*browsers, percent(busy), percent(before), percent(after))
	if made < *browsers {
		t.Errorf("only %d pages were sent", made)
	}
}

// timing is in ms from the click.
type timing struct {
	Load   float64 `json:"load"`   // until all is there and drawn
	Broker float64 `json:"broker"` // from the request until the page's first byte
	KB     float64 `json:"kb"`
}

const timingOf = `(() => {
	const n = performance.getEntriesByType("navigation")[0];
	return {load: n.loadEventEnd, broker: n.responseStart - n.requestStart, kb: n.decodedBodySize / 1000};
})()`

// fill makes topics and groups.
func (c *cluster) fill(ctx context.Context) {
	c.t.Helper()
	const each = 50
	for i := range *partitions / each {
		if _, err := c.admin.CreateTopic(ctx, each, 1, nil, fmt.Sprintf("topic-%03d", i)); err != nil {
			c.t.Fatal(err)
		}
	}
	var g errgroup.Group
	g.SetLimit(16)
	for i := range *groups {
		g.Go(func() error {
			offsets := kadm.Offsets{}
			offsets.AddOffset(fmt.Sprintf("topic-%03d", i%(*partitions/each)), int32(i%each), 0, -1)
			return c.admin.CommitAllOffsets(ctx, fmt.Sprintf("group-%04d", i), offsets)
		})
	}
	if err := g.Wait(); err != nil {
		c.t.Fatal(err)
	}
}

// traffic makes the charts change.
func (c *cluster) traffic(ctx context.Context) {
	for i := int32(0); ctx.Err() == nil; i++ {
		c.kafka.ProduceSync(ctx, &kgo.Record{Topic: "topic-001", Partition: i % 50, Value: make([]byte, 100)})
		time.Sleep(20 * time.Millisecond)
	}
}

// cpu is what all brokers use within a time.
func (c *cluster) cpu(within time.Duration) (used time.Duration) {
	c.t.Helper()
	sum := func() (all time.Duration) {
		for i := range 4 {
			u, err := c.Usage(i)
			if err != nil {
				c.t.Fatal(err)
			}
			all += u.CPU
		}
		return all
	}
	before := sum()
	time.Sleep(within)
	return sum() - before
}

// openMany plays browsers that have a page open: they ask as console.js does. One Chromium would make no more than six
// connections. The result closes them, and says how often a page was sent.
func openMany(ctx context.Context, n int, url string) (closeAll func() int) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	pages := make(chan int, n)
	for range n {
		wg.Go(func() {
			sent, tag := 0, ""
			transport := &http.Transport{}
			defer transport.CloseIdleConnections()
			for ctx.Err() == nil {
				req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
				if err != nil {
					break
				}
				req.Header.Set("Flotilla-Part", "main")
				req.Header.Set("If-None-Match", tag)
				resp, err := transport.RoundTrip(req)
				if err != nil {
					break
				}
				_, _ = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
				if resp.StatusCode == http.StatusOK {
					sent, tag = sent+1, resp.Header.Get("ETag")
				}
				select {
				case <-time.After(time.Second):
				case <-ctx.Done():
				}
			}
			pages <- sent
		})
	}
	return func() (all int) {
		cancel()
		wg.Wait()
		for range n {
			all += <-pages
		}
		return all
	}
}
