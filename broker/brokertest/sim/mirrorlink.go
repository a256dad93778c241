package sim

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/inspect"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/fetcher"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/partition"
)

// createMirrorLink creates the mirror topics, and runs fetchers beside each broker of the second cluster.
func (r *run) createMirrorLink() error {
	m, counts := r.mirrors, map[string]int32{}
	c, err := m.c.Client("10.0.200.100")
	if err != nil {
		return err
	}
	defer c.Close()
	for _, tp := range mirroredPartitions() {
		counts[tp.Topic]++
	}
	for _, tp := range mirroredPartitions() {
		spec := client.TopicSpec{Name: tp.Topic, Partitions: counts[tp.Topic], ReplicationFactor: 3}
		if tp.Topic == tableTopic {
			spec.Settings = map[string]string{"cleanup.policy": "compact", "segment.bytes": fmt.Sprint(tableSegment),
				"min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "0"}
		}
		if tp.Partition == 0 {
			if _, err := c.Admin().CreateTopic(r.work.ctx, spec); err != nil {
				return err
			}
		}
		if err := r.eventually(readyWithin, func(ctx context.Context) error {
			for _, replica := range m.c.replicasOf(tp) {
				if _, err := replica.SetRole(ctx, partition.Role{Mode: partition.ModeMirror, Epoch: 1}); err == nil {
					return nil
				}
			}
			return errors.New("the mirror has no leader")
		}); err != nil {
			return err
		}
	}
	for _, n := range m.c.Nodes {
		m.c.endings.Go(func() {
			for sleep(m.ctx, 50*milli) == nil {
				if b := n.Up(); b != nil {
					r.fetchFor(n, b)
				}
			}
		})
	}
	return nil
}

// fetchFor copies into the partitions that a broker leads, until the broker ends.
func (r *run) fetchFor(n *Node, b *broker.Broker) {
	f := fetcher.New(fetcher.Config{Logger: n.c.Log,
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return n.c.Net.Dial(ctx, n.IP, addr) }})
	defer f.Close()
	link := fetcher.Link{Name: mirrorLink}
	for _, source := range r.c.Members() {
		link.Source.Brokers = append(link.Source.Brokers, source.addr(kafkaPort))
	}
	for sleep(r.mirrors.ctx, 50*milli) == nil && n.Up() == b {
		link.Partitions = nil
		for _, h := range inspect.Of(b).Route.Replicas().All() {
			if replica := h.Open(); replica != nil && replica.IsLeader() && replica.Mirrored() {
				link.Partitions = append(link.Partitions,
					fetcher.Partition{Topic: h.TP.Topic, SourceTopic: h.TP.Topic, Partition: h.TP.Partition, Replica: replica})
			}
		}
		f.Update([]fetcher.Link{link})
	}
}
