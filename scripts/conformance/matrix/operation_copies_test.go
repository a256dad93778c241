package matrix

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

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
	tr.verify(e)
}

func (c *cluster) restoreTopic(backup, topic string) {
	timedOut := false // Such an attempt may have created the topic.
	c.await(func(ctx context.Context) error {
		err := c.admin.RestoreTopic(ctx, backup, topic, topic)
		if timedOut && errors.Is(err, client.CodeTopicAlreadyExists) {
			return nil
		}
		timedOut = timedOut || ctx.Err() != nil
		return err
	})
}

const mirrorName = "standby"

func switchOver(tr *trial) {
	e := tr.begin(*brokerBinary)
	source, target := e.cluster, tr.start(*brokerBinary)
	target.configure()
	e = endpoint{cluster: target, login: target.addUser(e.login)} // Mirrors do not copy users.
	target.mirror(source, e.login)

	promote := func(allowStateLoss bool) error {
		return eventually(tr.t.Context(), func(ctx context.Context) error {
			_, err := target.admin.PromoteMirror(ctx, mirrorName,
				client.PromoteOptions{Switchover: true, AllowStateLoss: allowStateLoss})
			if says(err, "would drop state") {
				return permanent{err}
			}
			return err
		})
	}
	refused := promote(false)
	tr.t.Log("without --allow-state-loss:", refused)
	if says(refused, "--allow-state-loss") {
		must(tr.t, promote(true))
	} else {
		must(tr.t, refused)
	}
	tr.each("switching over", func(_ context.Context, st *state) error {
		if kind := exceptionFor(tr.operation, st).refusal; kind != "" && says(refused, kind) {
			return nil // A long refusal names only some states of each kind.
		}
		return tr.checkRefusal(st, partAbout(st, refused))
	})
	tr.verify(e)
}

// partAbout returns the items of a switchover's refusal that name a state, or nil.
func partAbout(st *state, refused error) error {
	var items []error
	for item := range strings.SplitSeq(fmt.Sprint(refused), "; ") {
		if st.owns(item) {
			items = append(items, errors.New(item))
		}
	}
	return errors.Join(items...)
}

// mirror returns when the cluster has a copy of each of the source's topics, and has caught up.
func (c *cluster) mirror(source *cluster, l login) {
	ca, err := os.ReadFile(filepath.Join(c.adminDir, "ca.crt"))
	must(c.t, err)
	spec := client.MirrorSpec{Name: mirrorName, Topics: ".*", Groups: ".*", Source: client.MirrorSource{
		Brokers: source.KafkaAddrs()[:replicas], TLS: true, CA: string(ca),
		Mechanism: "SCRAM-SHA-256", User: l.user, Password: l.password}}
	partitions := 0
	for _, topic := range source.topics(false) {
		partitions += len(topic.Partitions)
	}
	c.await(func(ctx context.Context) error {
		list, err := c.admin.MirrorStatus(ctx, mirrorName)
		if err != nil {
			_, err = c.admin.CreateMirror(ctx, spec)
			return errors.Join(errors.New("the mirror has not started"), err)
		}
		if m := list[0]; m.LastSync.IsZero() || len(m.Partitions) < partitions || m.LagRecords > 0 {
			return fmt.Errorf("the mirror has not caught up with %d partitions: %+v", partitions, m)
		}
		return nil
	})
}
