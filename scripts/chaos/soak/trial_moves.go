package main

// A restore and a switchover move the applications to a second cluster, by the steps of the manual:
//
//  1. The readers stop, once they have received something. The cluster thus has positions to keep.
//  2. The writers store messages that nobody reads, and go on writing during the backup or the promotion.
//  3. The writers stop, and so does the first cluster.
//  4. The writers store messages in the second cluster, and the readers start there.
//
// The ledger then demands the messages of steps 2 and 4, which only the second cluster can deliver. A position that was
// not kept shows as duplicates, or as losses.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	standbyMirror = "standby"
	// unreadMax bounds the messages that a flow stores in each cluster while its readers are stopped.
	unreadMax = 100
	// haltGrace lets the readers acknowledge what they hold, between the end of the tasks and that of the connections.
	haltGrace = 2 * time.Second
)

// restore takes a backup, loses the cluster, and starts a new one from the backup. What was acknowledged after the
// backup began may be lost.
func (s *soak) restore(ctx context.Context) error {
	if err := s.stopReaders(ctx); err != nil {
		return err
	}
	rewind := s.markLedgers()
	s.logf("  taking a backup")
	var backup client.Backup
	err := eventuallyPatient(ctx, func(ctx context.Context) (err error) {
		backup, err = s.admin.CreateBackup(ctx, client.BackupOptions{})
		return err
	})
	if err != nil {
		return fmt.Errorf("taking a backup: %w", err)
	}
	if err := s.stopFlows(ctx); err != nil {
		return err
	}
	rewind()
	s.kill(s.members...)
	if err := s.startOther(ctx, backup.ID); err != nil {
		return err
	}
	if err := s.moveFlows(ctx); err != nil {
		return err
	}
	return s.resumeRetention(ctx)
}

// markLedgers returns a function after which the flows may lose what was acknowledged between the two calls.
func (s *soak) markLedgers() (rewind func()) {
	var rewinds []func()
	for _, f := range s.flows {
		rewinds = append(rewinds, f.ledger.mark())
	}
	return func() {
		for _, rewind := range rewinds {
			rewind()
		}
	}
}

func (s *soak) resumeRetention(ctx context.Context) error {
	err := eventually(ctx, func(ctx context.Context) error { return s.admin.ResumeRetention(ctx, "") })
	if err != nil {
		return fmt.Errorf("resuming retention: %w", err)
	}
	return nil
}

// switchOver mirrors the cluster to a new one, and promotes that. Nothing that was acknowledged may be lost.
func (s *soak) switchOver(ctx context.Context) error {
	if err := s.eachFlow((*flow).retainForMirror); err != nil {
		return err
	}
	if err := s.startOther(ctx, ""); err != nil {
		return err
	}
	if err := s.other.mirrorAll(ctx, s.cluster); err != nil {
		return fmt.Errorf("mirroring: %w", err)
	}
	if err := s.stopReaders(ctx); err != nil {
		return err
	}
	s.logf("  promoting the mirror")
	err := eventuallyPatient(ctx, func(ctx context.Context) error {
		_, err := s.other.admin.PromoteMirror(ctx, standbyMirror, client.PromoteOptions{Switchover: true})
		return err
	})
	if err != nil {
		return fmt.Errorf("promoting: %w", err)
	}
	if err := s.stopFlows(ctx); err != nil {
		return err
	}
	if err := s.stop(s.members...); err != nil {
		return err
	}
	return s.moveFlows(ctx)
}

// eventuallyPatient is eventually for an operation that copies the logs, and so may outlast the time of an attempt.
func eventuallyPatient(ctx context.Context, f func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var last error
	err := eventually(limited, func(context.Context) error {
		err := f(limited)
		if err != nil && limited.Err() == nil {
			last = err
		}
		return err
	})
	if err != nil {
		return errors.Join(err, last)
	}
	return nil
}

// startOther starts the second cluster, which is of the same kind as the first. The backup may be empty.
func (s *soak) startOther(ctx context.Context, backup string) error {
	s.logf("  starting the second cluster")
	c := &cluster{credentials: s.credentials, objectDir: s.objectDir, binary: s.binary, release: s.release,
		restoreFrom: backup, ordinary: true, short: true, trial: s.trial, fail: s.fail,
		members: slices.Clone(s.members)}
	s.other = c
	if err := c.layOut(options{}); err != nil {
		return err
	}
	c.limitVolumes()
	if err := c.start(ctx, c.members...); err != nil {
		return fmt.Errorf("the second cluster: %w", err)
	}
	for _, i := range c.members {
		if err := eventually(ctx, func(ctx context.Context) error { return c.ready(ctx, i) }); err != nil {
			return fmt.Errorf("the second cluster: %w", err)
		}
	}
	return nil
}

// mirrorAll returns when the mirror has copied the topics, users and other state once. Its records may still lag.
func (c *cluster) mirrorAll(ctx context.Context, source *cluster) error {
	spec := client.MirrorSpec{Name: standbyMirror, Topics: ".*",
		Source: client.MirrorSource{Brokers: source.procs.KafkaAddrs()[:replicas]}}
	if !c.unsecured() {
		spec.Options.Users, spec.Source.TLS = true, true
		files := map[string]*string{"ca.crt": &spec.Source.CA, "tls.crt": &spec.Source.Cert,
			"tls.key": &spec.Source.Key}
		for name, field := range files {
			pem, err := os.ReadFile(filepath.Join(c.tlsDir("client", "admin"), name))
			if err != nil {
				return err
			}
			*field = string(pem)
		}
	}
	return eventually(ctx, func(ctx context.Context) error {
		list, err := c.admin.MirrorStatus(ctx, standbyMirror)
		if err != nil {
			_, err = c.admin.CreateMirror(ctx, spec)
			return errors.Join(errors.New("the mirror has not begun"), err)
		}
		if list[0].LastSync.IsZero() {
			return fmt.Errorf("the mirror has finished no round: %s", list[0].Error)
		}
		return nil
	})
}

// stopReaders restarts each flow without its readers, and returns when it has unread messages.
func (s *soak) stopReaders(ctx context.Context) error {
	s.logf("  stopping the readers")
	return s.eachFlow(func(f *flow) error {
		if err := eventually(ctx, f.hasDelivered); err != nil {
			return err
		}
		if err := f.halt(ctx); err != nil {
			return err
		}
		if err := f.storeUnread(); err != nil {
			return err
		}
		f.startWriter()
		return nil
	})
}

func (s *soak) stopFlows(ctx context.Context) error {
	s.logf("  stopping the writers")
	return s.eachFlow(func(f *flow) error { return f.halt(ctx) })
}

// moveFlows makes the second cluster that of the run, and starts the flows there. The first cluster has ended.
func (s *soak) moveFlows(ctx context.Context) error {
	s.logf("  starting the applications on the second cluster")
	first, second := s.cluster, s.other
	second.spent = first.spent
	second.firstViolation.Store(first.firstViolation.Load())
	s.cluster, second.other, first.other = second, first, nil
	if !s.unsecured() {
		if err := s.awaitAppUser(ctx); err != nil {
			return err
		}
	}
	return s.resumeFlows()
}

// resumeFlows stores further messages in the cluster of the run, and then starts the flows there.
func (s *soak) resumeFlows() error {
	return s.eachFlow(func(f *flow) error {
		f.cluster = s.cluster
		if err := f.storeUnread(); err != nil {
			return err
		}
		return f.start()
	})
}

// eachFlow calls do for all flows concurrently.
func (s *soak) eachFlow(do func(*flow) error) error {
	return inParallel(len(s.flows), len(s.flows), func(i int) error {
		if err := do(s.flows[i]); err != nil {
			return fmt.Errorf("%s: %w", s.flows[i].name, err)
		}
		return nil
	})
}

func (f *flow) hasDelivered(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.traffic.readers > 0 && f.firstDelivery.IsZero() {
		return errors.New("no message has arrived")
	}
	return nil
}

// halt stops all clients, and leaves the flow ready to start again. Deployed readers commit and leave their groups.
// Readers that start later have no task.
func (f *flow) halt(ctx context.Context) error {
	f.endTasks()
	if err := measure.Pause(ctx, haltGrace); err != nil {
		return err
	}
	for _, d := range f.deployments {
		d.stop()
	}
	if err := f.stopClients(ctx); err != nil {
		return err
	}
	f.ctx, f.cancel = context.WithCancel(ctx)
	f.tasks, f.endTasks = context.WithCancel(f.ctx)
	f.deployments, f.writer, f.task = nil, nil, 0
	f.due.Store(-1)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.firstDelivery = time.Time{}
	return nil
}

// retainForMirror lifts a retention that is shorter than the mirror's first copy, which would stop the mirror.
func (f *flow) retainForMirror() error {
	if f.shape != &unsettledLog {
		return nil
	}
	return eventually(f.ctx, func(ctx context.Context) error {
		_, err := f.admin.AlterTopic(ctx, f.name, map[string]string{"retention.bytes": "-1"}, nil)
		return err
	})
}

func (f *flow) storeUnread() error {
	count := min(max(f.backlog()/16, 1), unreadMax)
	return eventually(f.ctx, func(context.Context) error { return f.store(count, f.size, f.nextMessage) })
}
