package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// pages reads a stream's first shard to its end, and returns the number of records in each response.
func (c *caller) pages(stream, limit string) (counts []int) {
	c.Helper()
	last := ""
	for iterator, behind := c.iterator(stream, `"TRIM_HORIZON"`), true; behind; {
		a := c.want("GetRecords", iterator+limit)
		for _, r := range a.Records {
			if r.SequenceNumber <= last {
				c.Fatalf("sequence number %s follows %s", r.SequenceNumber, last)
			}
			last = r.SequenceNumber
		}
		counts = append(counts, len(a.Records))
		iterator, behind = `"ShardIterator":"`+a.NextShardIterator+`"`, a.MillisBehindLatest > 0
	}
	return counts
}

func TestPageSizes(t *testing.T) {
	t.Parallel()
	for memoryLimit, want := range map[int64]map[string][]int{
		0:         {"": {104, 6}, `,"Limit":50`: {50, 50, 10}},
		256 << 20: {"": {31, 31, 31, 17}, `,"Limit":25`: {25, 25, 25, 25, 10}},
	} {
		t.Run(fmt.Sprint("memory limit ", memoryLimit), func(t *testing.T) {
			cluster := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
				withKinesis(cfg)
				cfg.FitMemory(memoryLimit)
			}})
			c := newCaller(t, nil, "http://"+cluster.Broker(1).Addr("kinesis"))
			stream := c.create("pages", 1)
			for range 55 {
				cluster.Produce("pages", 0, slices.Repeat([]string{strings.Repeat("x", 100_000)}, 2)...)
			}
			for limit, counts := range want {
				if got := c.pages(stream, limit); !slices.Equal(got, counts) {
					t.Errorf("pages%s have %v records, want %v", limit, got, counts)
				}
			}
		})
	}
}

// The leader returns parts of batches for a small limit, also to other brokers.
func TestSmallLimitWithinLargeBatches(t *testing.T) {
	t.Parallel()
	cluster := brokertest.Start(t, brokertest.Options{Brokers: 3, Tune: withKinesis})
	newCaller(t, nil, "http://"+cluster.Broker(1).Addr("kinesis")).create("pages", 1)
	for range 3 {
		cluster.Produce("pages", 0, slices.Repeat([]string{strings.Repeat("x", 1000)}, 110)...)
	}
	for _, id := range cluster.Running() {
		c := newCaller(t, nil, "http://"+cluster.Broker(id).Addr("kinesis"))
		want := append(slices.Repeat([]int{25}, 13), 5)
		if got := c.pages(`"StreamName":"pages"`, `,"Limit":25`); !slices.Equal(got, want) {
			t.Errorf("broker %d returns pages of %v records", id, got)
		}
	}
}
