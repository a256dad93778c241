package sim

import (
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// The faults in this file strike only some connections, packets, files or moments. Most have no limit for the waits of
// clients, and are there to be compared in a pair.

const (
	// lostConnectionLimit allows for a client that needs the connection only late in its round.
	lostConnectionLimit = 2 * failedLinkLimit
	// stuckTopic has the file on which an operation hangs.
	stuckTopic = "stuck"
)

// lostConnection makes a firewall forget one connection of a link. Step.Amount is its rank by traffic, from 0.
func lostConnection(r *run, s Step, roles []*Node) sickness {
	ends := parseLinks(len(roles), s.What).failed[0]
	from, to := roles[ends[0]], roles[ends[1]]
	conns := r.c.Net.byTraffic(from.IP, to.addr(7071))
	if len(conns) == 0 {
		return sickness{err: errors.New("the link has no connection")}
	}
	c := conns[s.Amount%len(conns)]
	return sickness{victim: from, sick: []*Node{from, to}, limit: lostConnectionLimit, begin: c.forget, end: c.reset}
}

// packetLoss drops Step.Amount percent of the packets between some brokers and their peers.
func packetLoss(r *run, s Step, roles []*Node) sickness {
	k := onEach(s, roles, func(n *Node, on bool) {
		r.change(r.around(n, false, true, true), func(l *linkState) { l.drop = when(on, float64(s.Amount)/100) })
	})
	k.erratic = true
	return k
}

// starvedCPU lets brokers send, receive and sync only in a tenth of each period of Step.Amount ms. Their timers run.
func starvedCPU(r *run, s Step, roles []*Node) sickness {
	k := onEach(s, roles, func(n *Node, on bool) {
		period := when(on, time.Duration(s.Amount)*milli)
		links := append(r.around(n, true, true, true), link{n.IP, proberHost}, link{proberHost, n.IP})
		r.change(links, func(l *linkState) { l.period = period })
		n.Disk().period.Store(int64(period))
	})
	k.erratic = true
	return k
}

// untilScheduled is how long a process waits that runs in the first tenth of each period. With 0 it always runs.
func untilScheduled(period time.Duration) time.Duration {
	if period == 0 {
		return 0
	}
	into := time.Duration(time.Now().UnixNano()) % period
	return when(into > period/10, period-into)
}

// when returns a value if a condition holds, and otherwise zero.
func when[T any](condition bool, value T) (zero T) {
	if condition {
		return value
	}
	return zero
}

// stuckFile makes one kind of operation hang on the files of one replica, while the disk does everything else.
func stuckFile(op vfs.Op) func(*run, Step, []*Node) sickness {
	return func(r *run, s Step, roles []*Node) sickness {
		n := roles[s.What[0]-'a']
		ctx, cancel := context.WithCancel(r.work.ctx)
		stuck := &stuckOp{op: op, prefix: dataDir + "/partitions/" + stuckTopic + "-", released: ctx.Done()}
		fill, err := r.createStuckTopic(ctx, n)
		provoke := fill
		if op == vfs.OpRead {
			provoke = func() error { return fetchOldest(ctx, n) }
		}
		begin := func() {
			n.Disk().stuck.Store(stuck)
			r.work.wg.Go(func() { _ = provoke() }) // it hangs or fails
		}
		end := func() {
			if ctx.Err() == nil && n.Disk().stuck.Load() == stuck && !stuck.hit.Load() {
				r.problem("no operation has hung on broker %d", n.ID)
			}
			cancel()
		}
		return sickness{victim: n, sick: []*Node{n}, begin: begin, end: end, err: err}
	}
}

// createStuckTopic creates a partition that exceeds its tail cache, and returns a function that adds segments.
func (r *run) createStuckTopic(ctx context.Context, leader *Node) (fill func() error, err error) {
	replicas := [][]api.BrokerID{{leader.ID, r.other(leader).ID, r.other(r.other(leader)).ID}}
	if err := r.createPlaced(stuckTopic, replicas, map[string]string{"segment.bytes": "65536"}); err != nil {
		return nil, err
	}
	producer, err := r.work.producer(r.work.client, client.WithCompression(record.None))
	if err != nil {
		return nil, err
	}
	value := make([]byte, raftlog.DefaultTailCacheBytes/8)
	fill = func() (err error) {
		for i := 0; i < 10 && err == nil; i++ {
			err = producer.Produce(ctx, &client.Record{Topic: stuckTopic, Value: value})
		}
		return err
	}
	return fill, fill()
}

func fetchOldest(ctx context.Context, n *Node) error {
	oldest := api.FetchPartition{TopicPartition: api.TopicPartition{Topic: stuckTopic}, MaxBytes: 1}
	_, err := n.Up().Fetch(ctx, api.FetchRequest{MaxBytes: 1, Partitions: []api.FetchPartition{oldest}})
	return err
}
