package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

// With -noisy, a tenant that pushes against the limits takes the place of the operator's steps. No broker is stopped,
// so the clients of the other tenants must see no error at all.

const (
	noisyMemoryLimit = 512 << 20
	noisyName        = "noisy"
	noisyUser        = appUser + "@" + noisyName
	noisyTopic       = "noise"
	noisyPartitions  = 16
	// noisyRetentionBytes bounds each partition, so that a long run does not fill the disk.
	noisyRetentionBytes = "16777216"
)

// quietWorkloads cover every protocol, and cause no errors on purpose.
var quietWorkloads = []string{"amqp", "amqp10", "http", "kinesis", "mqtt", "openwire", "pubsub", "pulsar", "schemas",
	"sqs-fifo", "stomp", "tenants"}

// noisyTenant has no limits of its own, so only its shares hold it back. Its errors are expected, and are only counted.
type noisyTenant struct {
	*workload
	certificate *tls.Config
	connections *counter
}

// playNoisy runs the floods before the workloads, beside which the busy tenant would never be alone.
func (s *soak) playNoisy(ctx context.Context, o options) error {
	if len(o.floods) > 0 {
		if err := s.saturate(ctx, o); err != nil {
			return err
		}
	}
	if o.time == 0 {
		return s.finish(ctx)
	}
	if err := s.startWorkloads(ctx, o); err != nil {
		return err
	}
	return errors.Join(s.makeNoise(ctx, o), s.finish(ctx))
}

func (s *soak) makeNoise(ctx context.Context, o options) error {
	quiet := newWorkload(ctx, "quiet", s.cluster, o.seed)
	s.workloads = append(s.workloads, quiet)
	n := &noisyTenant{workload: newWorkload(ctx, noisyName, s.cluster, o.seed)}
	defer n.cancel()
	if err := errors.Join(n.create(ctx), quietTenant(ctx, quiet, o.time)); err != nil {
		return err
	}
	if err := s.fillReplicas(ctx, o.logDir()); err != nil {
		return err
	}
	s.logf("the noisy tenant begins")
	s.undisturbed.Store(true)
	defer s.undisturbed.Store(false)
	n.pushListeners()
	if err := errors.Join(n.pushState(), n.pushPartitions(), n.pushWeb(), n.pushReaders()); err != nil {
		return err
	}
	err := s.watchMemory(ctx, o)
	if err == nil {
		err = s.recovered(ctx)
	}
	n.cancel()
	n.wg.Wait()
	for _, c := range n.counters {
		s.logf("  %s: %d", c.name, c.Load())
		if c.Load() == 0 {
			err = errors.Join(err, fmt.Errorf("the noisy tenant made no progress with %s", c.name))
		}
	}
	n.clientErrors.print(n.name)
	return errors.Join(err, s.reportLimits(), s.reportMemory(ctx, o.logDir()))
}

var limitWarning = regexp.MustCompile(`a shared pool has reached a limit:.*? pool=(\S+)`)

// reportLimits shows how far the noisy tenant got, which depends on the time and the machine.
func (s *soak) reportLimits() error {
	return s.eachLog(func(name string, log []byte) error {
		pools := map[string]bool{}
		for _, match := range limitWarning.FindAllSubmatch(log, -1) {
			pools[string(match[1])] = true
		}
		s.logf("limits reached in %s: %v", name, slices.Sorted(maps.Keys(pools)))
		return nil
	})
}

// createTenantWithTopic creates a tenant without limits, and returns its key.
func (w *workload) createTenantWithTopic(ctx context.Context, topic string, partitions int32) (string, error) {
	tenant, err := w.admin.CreateTenant(ctx, client.TenantSpec{Name: w.name, Admin: appUser, Password: w.password})
	if err != nil {
		return "", err
	}
	user := appUser + "@" + w.name
	for _, i := range w.members {
		if err := eventually(ctx, func(ctx context.Context) error { return w.kafkaLogin(ctx, user, i) }); err != nil {
			return "", err
		}
	}
	c, err := w.dialGo(user, w.procs.Addrs()...)
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }()
	settings := map[string]string{"mqtt.filters": "#", "retention.bytes": noisyRetentionBytes}
	return tenant.Key, (&cluster{admin: c.Admin()}).createTopic(ctx, topic, partitions, settings)
}

func (n *noisyTenant) create(ctx context.Context) error {
	key, err := n.createTenantWithTopic(ctx, noisyTopic, noisyPartitions)
	if err != nil {
		return err
	}
	cmd := exec.Command(n.binary, "certs", "--dir", n.certDir, "client", appUser+"@"+key)
	cmd.Env = []string{}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	if n.certificate, err = client.LoadTLS(n.tlsDir("client", appUser+"@"+key)); err != nil {
		return err
	}
	c, err := n.dialGo(noisyUser, n.procs.Addrs()...)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	own, deduplicated := &cluster{admin: c.Admin()}, map[string]string{"queue": "true", "queue.dedup.ms": "43200000"}
	bounded := map[string]string{"retention.bytes": noisyRetentionBytes}
	return errors.Join(own.createTopic(ctx, noisyProducersTopic, noisyPartitions, bounded),
		own.createTopic(ctx, noisyQueue, replicas, deduplicated), n.createStream(ctx))
}

// push calls f with i = 0, 1, 2, ... in a new goroutine, and counts its successes. It slows down at a limit, so that
// the noisy tenant does not simply take the processors of a small machine.
func (n *noisyTenant) push(name string, pause time.Duration, f func(ctx context.Context, i int) error) {
	done := n.counter(name)
	n.loop(pause, func(i int) error {
		err := attempt(n.ctx, func(ctx context.Context) error { return f(ctx, i) })
		if err == nil {
			done.Add(1)
		} else if n.ctx.Err() == nil {
			n.clientErrors.add(fmt.Errorf("%s: %w", name, err))
			_ = measure.Pause(n.ctx, time.Second)
		}
		return nil
	})
}
