package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	visitPrefix = "visit-"
	// visitEvery is the interval between the visits of one kind.
	visitEvery = 6 * time.Second
	// Visits also use topics that stay, because the deletion of a topic would hide what they leave in it.
	lastingTopic, lastingQueue = "lasting-topic", "lasting-queue"
	lastingPulsar, lastingNews = "lasting-pulsar", "lasting-news"
	lastingMQTT                = "lasting-mqtt"
)

// visit is a short-lived client. It connects, creates something, passes a message through it, and leaves.
// The context of its workload ends with the visit.
type visit struct {
	*workload
	id string // never repeats; names the client and all that it creates
	// abandons says to leave without cleaning up, as far as the broker must then do so.
	abandons bool
}

var visits = map[string]func(visit, context.Context) error{
	"acl": visit.viaACLs, "amqp": visit.viaAMQP, "amqp10": visit.viaAMQP10, "go": visit.viaGo, "http": visit.viaHTTP,
	"kafka-classic": visit.viaClassicGroup, "kafka-consumer": visit.viaConsumerGroup, "kafka-share": visit.viaShareGroup,
	"kafka-transaction": visit.viaTransaction, "kinesis": visit.viaKinesis, "management": visit.viaManagement,
	"mqtt": visit.viaMQTT, "openwire": visit.viaOpenWire, "pubsub": visit.viaPubSub, "pulsar": visit.viaPulsar,
	"registry": visit.viaRegistry, "sqs": visit.viaSQS, "stomp": visit.viaSTOMP,
}

var visitCount atomic.Int64

func newVisit(w *workload, kind string, abandons bool) visit {
	id := fmt.Sprintf("%s%08d", visitPrefix, visitCount.Add(1))
	return visit{newWorkload(w.ctx, kind, w.cluster, w.seed), id, abandons}
}

func runVisit(w *workload, kind string, abandons bool) error {
	v := newVisit(w, kind, abandons)
	err := attempt(v.ctx, func(ctx context.Context) error { return visits[kind](v, ctx) })
	v.cancel()
	v.wg.Wait()
	if err == nil {
		return nil
	}
	return errors.Join(fmt.Errorf("%s: %w", kind, err), v.removeRemains(w.ctx))
}

// removeRemains deletes what a failed visit may have left, and what does not expire.
func (v visit) removeRemains(ctx context.Context) error {
	err := v.deleteTopics(ctx, func(name string) bool { return strings.Contains(name, v.id) })
	return errors.Join(err, v.deleteGroup(ctx, v.id), eventually(ctx, func(ctx context.Context) error {
		list, err := v.admin.ListReaders(ctx, lastingPulsar, v.id)
		for _, r := range list.Readers {
			err = errors.Join(err, v.admin.DeleteReader(ctx, r.ReaderRef))
		}
		return err
	}))
}

// expect checks a received message. Visits send their ID.
func (v visit) expect(body string) error {
	if body != v.id {
		return fmt.Errorf("received %q, want %q", body, v.id)
	}
	return nil
}

// prepareVisits creates the lasting topics, and makes as many visits of each kind as there are brokers.
func prepareVisits(ctx context.Context, w *workload) error {
	err := errors.Join(w.admin.CreateACLs(ctx, appACL("mqtt-topic", "visits/#", "all")),
		w.createTopic(ctx, lastingTopic, replicas, nil), w.createTopic(ctx, lastingPulsar, 1, nil),
		w.createTopic(ctx, lastingNews, 1, nil),
		w.createTopic(ctx, lastingQueue, 1, map[string]string{"queue": "true"}),
		w.createTopic(ctx, lastingMQTT, 1, map[string]string{"mqtt.filters": "visits/#"}))
	if err != nil {
		return err
	}
	failures := make(chan error, replicas*len(visits))
	var wg sync.WaitGroup
	for kind := range visits {
		wg.Go(func() {
			for range replicas {
				failures <- runVisit(w, kind, false)
			}
		})
	}
	wg.Wait()
	for range cap(failures) {
		err = errors.Join(err, <-failures)
	}
	return err
}

// startVisits repeats each kind of visit at a fixed rate. No visit is retried. One in a hundred may fail, because a
// stall of the machine makes leaders move. The report lists those errors.
func startVisits(w *workload, times *timings) {
	for kind := range visits {
		completed, failed, began := w.counter(kind), int64(0), time.Now()
		w.send(0, func(n int) error {
			// The random part keeps visits from always meeting each other, or the samples.
			due := began.Add(time.Duration(n)*visitEvery + rand.N(visitEvery))
			if time.Since(due) > visitEvery { // no burst follows a stall
				return nil
			}
			if err := measure.Pause(w.ctx, time.Until(due)); err != nil {
				return err
			}
			start := time.Now()
			if err := runVisit(w, kind, n%2 == 1); err != nil {
				failed++
				return err
			}
			times.add(series{visitTime, kind}, time.Since(start))
			completed.Add(1)
			return nil
		})
		others := w.verify
		w.verify = func(ctx context.Context) error {
			if failed > max(1, completed.Load()/100) {
				return errors.Join(others(ctx), fmt.Errorf("%s: %d of %d failed", kind, failed, failed+completed.Load()))
			}
			return others(ctx)
		}
	}
}
