package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
)

const quietTopic = "quiet"

// quietGroupsMax keeps the quiet tenant of a long run within the reserve of a full coordinator.
const quietGroupsMax = 100

// kafkaWithoutRetries connects as the user of the workload's own tenant. It uses versions of the requests that have one
// coordinator key, and topic names instead of IDs.
func (w *workload) kafkaWithoutRetries() (*kgo.Client, error) {
	k, err := w.dialKafka(appUser+"@"+w.name, kgo.SeedBrokers(w.procs.KafkaAddrs()[:replicas]...),
		kgo.RequestRetries(0), kgo.MaxVersions(kversion.V2_8_0()))
	if err == nil {
		w.cleanup(k.Close)
	}
	return k, err
}

// quietTenant keeps asking for a little of each pool that the noisy tenant fills. Its clients neither retry nor
// reconnect, so a refusal or a lost connection shows.
func quietTenant(ctx context.Context, w *workload, total time.Duration) error {
	if _, err := w.createTenantWithTopic(ctx, quietTopic, 1); err != nil {
		return err
	}
	k, err := w.kafkaWithoutRetries()
	if err != nil {
		return err
	}
	err = w.probe(ctx, "new groups and IDs", func(ctx context.Context) error {
		return errors.Join(commitOffsets(ctx, k, rand.Text(), quietTopic, 1, ""), initTransactions(ctx, k, rand.Text()))
	}, max(3*time.Second, total/quietGroupsMax))
	err = errors.Join(err, w.probeConsole(ctx))
	for _, i := range w.members {
		err = errors.Join(err, w.probeBroker(ctx, i))
	}
	return err
}

// probe repeats f once it has succeeded.
func (w *workload) probe(ctx context.Context, name string, f func(context.Context) error, pause time.Duration) error {
	if err := eventually(ctx, f); err != nil {
		return err
	}
	done := w.counter(name)
	w.send(pause, func(int) error {
		if err := attempt(w.ctx, f); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		done.Add(1)
		return nil
	})
	return nil
}

// probeConsole logs in once, at the broker where the noisy tenant keeps beginning sessions.
func (w *workload) probeConsole(ctx context.Context) error {
	web := w.webClient(w.serverTLS)
	cookie, err := w.consoleLogin(ctx, web, 1)
	if err != nil {
		return err
	}
	return w.probe(ctx, "console pages", func(ctx context.Context) error {
		resp, err := openWeb(ctx, web, http.MethodGet, w.procs.MetricsAddr(1)+"/records?topic="+quietTopic, "",
			http.Header{"Cookie": {cookie}})
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("the session has ended: %s", resp.Status)
		}
		return nil
	}, 3*time.Second)
}

func (w *workload) probeBroker(ctx context.Context, i int) error {
	conn, err := w.dialAMQP(i)
	if err != nil {
		return err
	}
	device, err := w.dialMQTT(ctx, i, fmt.Sprint(i))
	if err != nil {
		return err
	}
	return w.probe(ctx, fmt.Sprint("rounds at broker ", i+1), func(ctx context.Context) error {
		filter := rand.Text()
		return errors.Join(w.kafkaLogin(ctx, appUser+"@"+w.name, i), withReplyQueue(conn, nil, replyToSelf),
			subscribeMQTT(ctx, device, map[string]byte{filter: 1}), awaitToken(ctx, device.Unsubscribe(filter)))
	}, time.Second)
}

// replyToSelf sends a message that is large enough to need request memory.
func replyToSelf(ch *amqp.Channel, queue string) error {
	if err := publishConfirmed(ch, "", queue, amqp.Publishing{Body: make([]byte, 64<<10)}); err != nil {
		return err
	}
	messages, err := ch.QueueDelete(queue, false, false, false)
	if err == nil && messages != 1 {
		return fmt.Errorf("the reply queue had %d messages", messages)
	}
	return err
}
