package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	stallsLabel   = "sync stalls"
	slowLinkLabel = "slow link"

	// tailTime is the length of the rows that do not wait for the cluster.
	tailTime = 20 * time.Second
	// leadersReturn is how long a row goes on after a server has caught up. Flotilla moves leaders back meanwhile.
	leadersReturn = 10 * time.Second

	stallTime, stallEvery = 100 * time.Millisecond, 5 * time.Second
	// slowRoundTrip is added to the links of one server, slowLinkLead before the load starts.
	slowRoundTrip, slowLinkLead = 50 * time.Millisecond, 13 * time.Second
	// A server that returns has missed missedBytes. A server that joins gets three quarters of joinedBytes.
	missedBytes, joinedBytes = 2_000_000_000, 1_000_000_000

	// slowed is the server with the slow link, and victim the one that is killed or away.
	slowed, victim = 2, 0
)

// tailTrials has the rows that restart servers last, because a JVM is cold afterwards.
func tailTrials() []trial {
	return []trial{
		tailTrial("undisturbed", (*tailRow).undisturbed),
		tailTrial(stallsLabel, (*tailRow).stallSyncs),
		tailTrial(slowLinkLabel, (*tailRow).slowLink),
		tailTrial("a fourth broker joins", (*tailRow).join),
		tailTrial("a broker is killed", (*tailRow).killOne),
		tailTrial("a broker returns", (*tailRow).catchUp),
		tailTrial("rolling restart", (*tailRow).roll),
	}
}

func (t *tailRow) undisturbed(ctx context.Context) error {
	return t.during(ctx, func() error { return sleep(ctx, tailTime) })
}

// stallSyncs stalls each server at a random moment of each period. All systems get the same moments.
func (t *tailRow) stallSyncs(ctx context.Context) error {
	return t.during(ctx, func() error {
		var g errgroup.Group
		for i, gate := range t.cfg.setup.gates {
			gate.syncs.Store(0)
			g.Go(func() error { return stallRepeatedly(ctx, gate, rand.New(rand.NewPCG(1, uint64(i)))) })
		}
		err := g.Wait()
		for _, gate := range t.cfg.setup.gates {
			t.report.add(t.name, t.label+": syncs of a server", "1/s", neither, float64(gate.syncs.Load())/tailTime.Seconds())
		}
		return err
	})
}

func stallRepeatedly(ctx context.Context, gate *syncGate, rng *rand.Rand) error {
	for range tailTime / stallEvery {
		at := time.Duration(rng.Int64N(int64(stallEvery - stallTime)))
		time.AfterFunc(at, func() { gate.stall(stallTime) })
		if err := sleep(ctx, stallEvery); err != nil {
			return err
		}
	}
	return nil
}

func (t *tailRow) slowLink(ctx context.Context) error {
	slow := &t.cfg.setup.links.slow
	slow.Store(&slowServer{index: slowed, pid: t.sys.pids()[slowed], oneWay: slowRoundTrip / 2})
	err := errors.Join(sleep(ctx, slowLinkLead), t.undisturbed(ctx))
	slow.Store(nil)
	return errors.Join(err, awaitInSync(ctx, t.cluster, t.topic, slowed, keyedShards))
}

func (t *tailRow) join(ctx context.Context) error {
	if err := t.store(ctx, joinedBytes); err != nil {
		return err
	}
	err := t.during(ctx, func() error {
		if err := t.cluster.startOne(ctx, spare); err != nil {
			return err
		}
		if err := t.awaitListed(ctx, servers+1); err != nil {
			return err
		}
		replicas, err := t.cluster.moveToSpare(ctx, t.topic)
		if err != nil {
			return err
		}
		return awaitInSync(ctx, t.cluster, t.topic, spare, replicas)
	})
	return errors.Join(err, t.deleteTopics(ctx), t.cluster.removeSpare(ctx), t.awaitListed(ctx, servers))
}

func (t *tailRow) killOne(ctx context.Context) error {
	err := t.during(ctx, func() error {
		if err := sleep(ctx, time.Second); err != nil {
			return err
		}
		t.sys.kill(victim)
		return sleep(ctx, tailTime-time.Second)
	})
	return errors.Join(err, t.bringBack(ctx, victim))
}

func (t *tailRow) catchUp(ctx context.Context) error {
	if err := errors.Join(t.cluster.stopOne(victim), t.store(ctx, missedBytes)); err != nil {
		return errors.Join(err, t.bringBack(ctx, victim))
	}
	return t.during(ctx, func() error { return errors.Join(t.bringBack(ctx, victim), sleep(ctx, leadersReturn)) })
}

func (t *tailRow) roll(ctx context.Context) error {
	return t.during(ctx, func() error {
		for i := range servers {
			if err := errors.Join(sleep(ctx, time.Second), t.cluster.stopOne(i), t.bringBack(ctx, i)); err != nil {
				return err
			}
		}
		return sleep(ctx, leadersReturn)
	})
}

func (t *tailRow) store(ctx context.Context, bytes int) error {
	return fillEvenly(ctx, t.cluster, t.topic, keyedShards, bytes/kib, storedBatch)
}

// bringBack starts a server and waits until it has caught up.
func (t *tailRow) bringBack(ctx context.Context, i int) error {
	progress("%s: %s: server %d starts", t.name, t.label, i+1)
	if err := t.cluster.startOne(ctx, i); err != nil {
		return err
	}
	return awaitInSync(ctx, t.cluster, t.topic, i, keyedShards)
}

func (t *tailRow) awaitListed(ctx context.Context, n int) error {
	return poll(ctx, func(ctx context.Context) error { return t.cluster.listed(ctx, n) })
}
