package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/scripts/chaos/copying"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

// promoted is a mirror that an operator promotes while both clusters and the link fail. The rules are promotionModel's.
type promoted struct {
	promotionModel
	r            *run
	tp           api.TopicPartition
	clusters     [2]*Cluster
	rng          *rand.Rand // the operator's
	sourcePaused atomic.Bool
	done         atomic.Bool
	accepted     acceptedMessages
	device       *movingDevice // only in a switchover
}

func withPromotions(p Plan) Plan {
	p.Promotions, p.Absent, p.Pace = true, allWork, 100*milli
	p.MustCheck = []string{"promotions", "promoted records", "transactions between switchovers",
		"acceptances between switchovers",
		"MQTT messages across switchovers"}
	return p
}

func (r *run) startPromotions(rng *rand.Rand) error {
	for _, kind := range []promotionKind{switchover, failover, migration} {
		p := &promoted{r: r, tp: api.TopicPartition{Topic: string(kind)}, clusters: [2]*Cluster{r.c, r.mirrors.c},
			rng: fork(rng), promotionModel: promotionModel{kind: kind}}
		spec := client.TopicSpec{Name: p.tp.Topic, Partitions: 1, ReplicationFactor: 3}
		if _, err := r.work.client.Admin().CreateTopic(r.work.ctx, spec); err != nil {
			return err
		}
		if err := r.createMirrorLink(p.tp.Topic, p.tp); err != nil {
			return err
		}
		if kind == switchover {
			if err := p.startMovingDevice(); err != nil {
				return err
			}
			r.work.wg.Go(func() { p.device.consume(r.work.ctx) })
		}
		r.mirrors.promoted = append(r.mirrors.promoted, p)
	}
	for _, p := range r.mirrors.promoted {
		for _, s := range []side{east, west} {
			r.work.wg.Go(func() { p.write(s) })
			if p.kind == switchover {
				r.work.wg.Go(func() { p.transact(s) })
				r.work.wg.Go(func() { p.consume(s) })
			}
		}
		r.work.wg.Go(p.operate)
	}
	return nil
}

// write offers records to every replica of a cluster, so that it reaches deposed leaders too.
func (p *promoted) write(s side) {
	for n := 0; p.r.work.idle(50*milli) == nil; n++ {
		if s == east && p.sourcePaused.Load() {
			continue
		}
		for i, replica := range p.clusters[s].replicasOf(p.tp) {
			w, start := sideWrite{side: s, value: fmt.Sprint(s, "-", n, "-", i), outcome: history.Unknown}, p.r.rec.Now()
			ctx, cancel := context.WithTimeout(p.r.work.ctx, impatience)
			res, err := replica.Append(ctx, partition.AppendRequest{Batch: recordtest.Strings([]string{w.value})})
			cancel()
			if w.Span = p.r.rec.Since(start); err == nil {
				w.outcome, w.offset = history.OK, res.BaseOffset
			} else if errors.Is(err, partition.ErrReadOnly) {
				w.outcome = history.Failed
			}
			p.wrote(w)
		}
	}
}

// transact keeps a transaction open for most of the time that a cluster is writable.
func (p *promoted) transact(s side) {
	c, err := p.r.work.newClient(p.clusters[s].Members()...)
	if err != nil {
		p.r.problem("%v", err)
		return
	}
	for n := 0; p.r.work.idle(300*milli) == nil; {
		producer, err := c.NewProducer(client.WithTransactionalID(p.tp.Topic), client.WithLinger(0),
			client.WithTransactionTimeout(copying.Timeout), client.WithDeliveryTimeout(copying.Timeout))
		if err != nil {
			p.r.problem("%v", err)
			return
		}
		for ; err == nil && p.r.work.ctx.Err() == nil; n++ {
			err = p.transactOnce(producer, sideWrite{side: s, value: fmt.Sprint(s, "-transaction-", n)}, n%4 != 3)
		}
		_ = producer.Close(p.r.work.ctx)
	}
}

func (p *promoted) transactOnce(producer *client.Producer, w sideWrite, commit bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), deliveryTimeout)
	defer cancel()
	start, rec := p.r.rec.Now(), &client.Record{Topic: p.tp.Topic, Value: []byte(w.value)}
	tx, err := producer.BeginTransaction(ctx)
	if err != nil {
		return err
	}
	sent := make(chan error, 1)
	producer.ProduceAsync(ctx, rec, func(_ *client.Record, err error) { sent <- err })
	if err = errors.Join(<-sent, p.r.work.idle(200*milli)); err != nil || !commit {
		w.outcome, err = history.Failed, errors.Join(err, tx.Abort(ctx))
	} else if err = tx.Commit(ctx); err != nil {
		w.outcome = history.Unknown
	} else {
		w.outcome, w.offset = history.OK, record.Offset(rec.Offset)
		p.r.checked("transactions between switchovers", 1)
	}
	w.Span = p.r.rec.Since(start)
	p.wrote(w)
	return err
}

// operate promotes once, or switches over until the faults have ended and at least twice.
func (p *promoted) operate() {
	defer p.done.Store(true)
	p.awaitWritable(east)
	if p.kind != switchover {
		p.r.pause(time.Duration(p.rng.Int64N(int64(p.r.plan.Window))))
		p.promote(west)
		return
	}
	for target := west; len(p.promotions) < 2 || p.r.faulting.Err() == nil; target = target.other() {
		if p.promote(target); p.r.work.idle(time.Duration(p.rng.IntN(500))*milli) != nil {
			return
		}
	}
}

func (p *promoted) awaitWritable(s side) {
	p.r.logf("%s: waiting for %s to take a record", p.kind, s)
	for since := p.r.rec.Now(); p.r.work.idle(100*milli) == nil; {
		if p.ackedSince(s, since) {
			return
		}
	}
}

// promote repeats the request until it succeeds. It cancels some of the switchovers that fail half-way.
func (p *promoted) promote(target side) {
	p.sourcePaused.Store(p.kind == migration)
	start, cancel := p.r.rec.Now(), false
	for p.r.work.idle(50*milli) == nil {
		status, err := p.request(target, cancel)
		if err == nil && !cancel {
			for _, s := range status.Partitions {
				p.reportedEnd = record.Offset(s.End)
			}
			break
		}
		if err == nil {
			p.r.checked("canceled switchovers", 1)
			p.awaitWritable(target.other())
		}
		cancel = status.State == mirror.Canceling || status.State == mirror.Draining && p.rng.IntN(3) == 0
	}
	p.promotions = append(p.promotions, p.r.rec.Since(start))
	p.sourcePaused.Store(false)
	p.awaitWritable(target)
}

// request asks any broker of the target. Its timeout often interrupts the promotion.
func (p *promoted) request(target side, cancel bool) (mirror.Status, error) {
	nodes := p.clusters[target].Members()
	b := nodes[p.rng.IntN(len(nodes))].serving()
	if b == nil {
		return mirror.Status{}, errors.New("the broker is down")
	}
	status, err := b.PromoteMirror(p.r.work.ctx, mirror.PromoteRequest{Name: p.tp.Topic, Force: p.kind == failover,
		Switchover: p.kind == switchover && !cancel, Cancel: cancel, Timeout: time.Duration(500+p.rng.IntN(5000)) * milli})
	p.r.logf("%s at %s, cancel %t: %s: %v", p.kind, target, cancel, status.State, err)
	return status, err
}

func (r *run) awaitPromotions() error {
	if !r.plan.Promotions {
		return nil
	}
	return r.eventually(healthyWithin, func(context.Context) error {
		for _, p := range r.mirrors.promoted {
			if !p.done.Load() {
				return fmt.Errorf("%s has not ended", p.kind)
			}
		}
		return nil
	})
}

func (r *run) checkPromotions() error {
	if !r.plan.Promotions {
		return nil
	}
	for _, p := range r.mirrors.promoted {
		if err := r.eventually(healthyWithin, p.checkLogs); err != nil {
			return fmt.Errorf("%s: %w", p.kind, err)
		}
	}
	return nil
}

func (p *promoted) checkLogs(context.Context) (err error) {
	var logs [2]sideLog
	for s, c := range p.clusters {
		if logs[s], err = agreedLog(c.replicasOf(p.tp)); err != nil {
			return fmt.Errorf("%s: %w", side(s), err)
		}
	}
	if err := p.check(logs); err != nil {
		return err
	}
	if err := p.device.check(logs[west]); err != nil {
		return err
	}
	p.r.checked("promotions", len(p.promotions))
	p.r.checked("promoted records", len(logs[west]))
	return nil
}

// agreedLog requires three equal replicas that have not stopped mirroring, and reads one.
func agreedLog(replicas []*partition.Replica) (sideLog, error) {
	if len(replicas) != 3 {
		return nil, fmt.Errorf("%d replicas are open", len(replicas))
	}
	for _, replica := range replicas {
		if reason := replica.MirrorState().Stopped; reason != "" {
			return nil, fmt.Errorf("the mirror has stopped: %s", reason)
		}
		if replica.Offsets() != replicas[0].Offsets() || replica.Status().Digest != replicas[0].Status().Digest {
			return nil, errors.New("the replicas differ")
		}
	}
	log := sideLog{}
	_, err := eachBatch(replicas[0], 0, record.ReadCommitted, func(batch []byte) error {
		return record.Walk(batch, decodeLimit, func(x *record.Record) error {
			if at, twice := log[string(x.Value)]; twice {
				return fmt.Errorf("%s is at the offsets %d and %d", x.Value, at, x.Offset)
			}
			log[string(x.Value)] = x.Offset
			return nil
		})
	})
	return log, err
}
