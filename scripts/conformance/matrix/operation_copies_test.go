package matrix

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

func (c *cluster) backUp() (id string) {
	c.await(func(ctx context.Context) error {
		backup, err := c.admin.CreateBackup(ctx, client.BackupOptions{})
		id = backup.ID
		return err
	})
	return id
}

func restoreCluster(tr *trial) {
	e := tr.begin(*brokerBinary)
	id := e.cluster.backUp()
	for i := range replicas {
		e.cluster.Kill(i)
	}
	e.cluster = tr.start(*brokerBinary, "--restore-from", id)
	e.cluster.awaitHealth()
	e.cluster.awaitMetadata()
	tr.verify(e)
}

func restoreTopics(tr *trial) {
	e := tr.begin(*brokerBinary)
	c := e.cluster
	id, topics := c.backUp(), c.topics(false)
	tr.deleteTopics(c, topics)
	for _, topic := range topics { // A cluster restores one topic at a time.
		if slices.ContainsFunc(tr.states, func(st *state) bool { return st.owns(topic.Topic) }) {
			c.restoreTopic(id, topic.Topic)
		}
	}
	c.awaitHealth()
	c.awaitMetadata()
	tr.verify(e)
}

func (c *cluster) restoreTopic(backup, topic string) {
	repeated := false // An earlier attempt may have created the topic.
	c.await(func(ctx context.Context) error {
		err := c.admin.RestoreTopic(ctx, backup, topic, topic)
		if repeated && errors.Is(err, client.CodeTopicAlreadyExists) {
			return nil
		}
		repeated = true
		return err
	})
}

const mirrorName = "standby"

// standBy starts a second cluster that mirrors the first, and returns it with the same login.
func (tr *trial) standBy(e endpoint) endpoint {
	target := tr.start(*brokerBinary)
	target.configure()
	target.mirror(e.cluster)
	return endpoint{cluster: target, login: e.login}
}

func switchOver(tr *trial) {
	first := tr.begin(*brokerBinary)
	second := tr.standBy(first)
	for _, e := range []endpoint{second, first} {
		e.cluster.promote(client.PromoteOptions{Switchover: true})
		tr.verify(e)
		if e.cluster == second.cluster {
			tr.refill(e)
		}
	}
}

func failOver(tr *trial) {
	first := tr.begin(*brokerBinary)
	second := tr.standBy(first)
	caughtUp := time.Now()
	// The second round to end from now on has begun after the records had arrived.
	for range 2 {
		caughtUp = second.cluster.awaitRound(caughtUp)
	}
	for i := range replicas {
		first.cluster.Kill(i)
	}
	second.cluster.promote(client.PromoteOptions{Force: true})
	tr.verify(second)
}

var sourceUnavailable = anyOf(`timed out`, `deadline exceeded`, `i/o timeout`, `connection reset`, `try again`)

// ofMirror marks a failed request to a mirror's source as retriable. The target reports it as a refusal.
func ofMirror(err error) error {
	if err != nil && sourceUnavailable.MatchString(err.Error()) {
		return transient{err}
	}
	return err
}

func (c *cluster) promote(opts client.PromoteOptions) {
	c.await(func(ctx context.Context) error {
		_, err := c.admin.PromoteMirror(ctx, mirrorName, opts)
		return ofMirror(err)
	})
	c.awaitMetadata()
}

// awaitRound returns the end of a round of the mirror that has ended after some time.
func (c *cluster) awaitRound(after time.Time) (end time.Time) {
	c.await(func(ctx context.Context) error {
		list, err := c.admin.MirrorStatus(ctx, mirrorName)
		if err != nil {
			return err
		}
		end = list[0].LastSync
		if !end.After(after) {
			return notYet{fmt.Errorf("the mirror has finished no further round: %+v", list[0])}
		}
		return nil
	})
	return end
}

// mirror returns when the cluster has a copy of each of the source's topics, and has caught up.
func (c *cluster) mirror(source *cluster) {
	read := func(name string) string {
		data, err := os.ReadFile(filepath.Join(c.adminDir, name))
		must(c.t, err)
		return string(data)
	}
	spec := client.MirrorSpec{Name: mirrorName, Topics: ".*", Options: client.MirrorOptions{Users: true},
		Source: client.MirrorSource{Brokers: source.KafkaAddrs()[:replicas], TLS: true, CA: read("ca.crt"),
			Cert: read("tls.crt"), Key: read("tls.key")}}
	partitions := 0
	for _, topic := range source.topics(false) {
		partitions += len(topic.Partitions)
	}
	c.await(func(ctx context.Context) error {
		_, err := c.admin.CreateMirror(ctx, spec)
		return unless("already exists", ofMirror(err))
	})
	c.await(func(ctx context.Context) error {
		list, err := c.admin.MirrorStatus(ctx, mirrorName)
		if err != nil {
			return err
		}
		if m := list[0]; m.LastSync.IsZero() || len(m.Partitions) < partitions || m.LagRecords > 0 ||
			slices.ContainsFunc(m.Partitions, func(p client.MirrorPartition) bool { return p.SourceEnd < 0 }) {
			return notYet{fmt.Errorf("the mirror has not caught up with %d partitions: %+v", partitions, m)}
		}
		return nil
	})
}
