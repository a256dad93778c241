package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
)

func init() { register("tenants", tenants) }

const tenantTopic, tenantPartitions = "invoices", 2

// tenants runs two tenants with the same user, topic and group names. Each must get all of its own records and no
// others, must see only its own topic, and must still be held to its partition limit after the last step.
func tenants(ctx context.Context, w *workload) error {
	for _, name := range []string{"acme", "globex"} {
		if err := w.createTenant(ctx, name); err != nil {
			return err
		}
		if err := w.administerTenant(ctx, name); err != nil {
			return err
		}
		if err := w.streamInTenant(name); err != nil {
			return err
		}
	}
	return nil
}

func (w *workload) createTenant(ctx context.Context, name string) error {
	return eventually(ctx, func(ctx context.Context) error {
		list, err := w.admin.ListTenants(ctx) // an earlier attempt may have succeeded
		if err != nil || slices.ContainsFunc(list, func(t client.Tenant) bool { return t.Name == name }) {
			return err
		}
		_, err = w.admin.CreateTenant(ctx, client.TenantSpec{Name: name, Admin: appUser, Password: w.password,
			Limits: client.TenantResources{Partitions: tenantPartitions}})
		return err
	})
}

func (w *workload) administerTenant(ctx context.Context, name string) error {
	c, err := w.dialGo(appUser+"@"+name, w.procs.Addrs()...)
	if err != nil {
		return err
	}
	w.cleanup(func() { _ = c.Close() })
	listed := w.counter(name + " listed")
	w.loop(time.Second, func(int) error {
		topics, err := c.Admin().ListTopics(w.ctx, true)
		if len(topics) == 1 && topics[0].Topic == tenantTopic {
			listed.Add(1)
		} else if len(topics) > 0 {
			w.violation("%s sees the topics %v", name, topics)
		}
		return err
	})
	w.atEnd(func(ctx context.Context) error {
		_, err := c.Admin().CreateTopic(ctx, client.TopicSpec{Name: "excess", Partitions: 1})
		if !errors.Is(err, client.CodePolicyViolation) {
			return fmt.Errorf("%s is not held to its partition limit: %v", name, err)
		}
		return nil
	})
	return (&cluster{admin: c.Admin()}).createTopic(ctx, tenantTopic, tenantPartitions, nil)
}

func (w *workload) streamInTenant(name string) error {
	k, err := w.dialKafka(appUser+"@"+name, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics(".*"), kgo.ConsumeRegex(),
		kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(time.Second), kgo.RebalanceTimeout(10*time.Second))
	if err != nil {
		return err
	}
	w.cleanup(k.Close)
	l := w.ledger()
	reader := l.reader(name, storedOnce)
	w.send(100*time.Millisecond, func(int) error {
		body, acknowledged := l.next(name, 0)
		err := k.ProduceSync(w.ctx, &kgo.Record{Topic: tenantTopic, Key: []byte(name), Value: []byte(body)}).FirstErr()
		if err == nil {
			acknowledged()
		}
		return err
	})
	w.loop(100*time.Millisecond, func(int) error {
		for _, r := range w.poll(w.ctx, k) {
			if string(r.Key) != name || r.Topic != tenantTopic {
				w.violation("%s received %s with the key %q", name, recordID(r), r.Key)
			}
			reader.received(string(r.Value), recordID(r), time.Now())
		}
		return nil
	})
	return nil
}
