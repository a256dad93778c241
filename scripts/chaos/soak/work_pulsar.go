package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
)

func init() { register("pulsar", pulsarDeduplication) }

const pulsarTopic = "persistent://public/default/pulses"

// pulsarDeduplication pipelines messages, and resends them after any failure. Each must be stored once and in order,
// and none may be delivered after its acknowledgement was confirmed.
func pulsarDeduplication(ctx context.Context, w *workload) error {
	if err := w.createTopic(ctx, "pulses", 1, nil); err != nil {
		return err
	}
	if err := eventually(ctx, w.enableDeduplication); err != nil {
		return err
	}
	l := w.ledger()
	producePulsar(w, l)
	r := l.reader("subscription", inOrder, storedOnce)
	w.loop(200*time.Millisecond, func(int) error { return consumePulsar(w, r, pulsarTopic, pulsar.Exclusive) })
	return nil
}

func (w *workload) enableDeduplication(ctx context.Context) error {
	return w.administerPulsar(ctx, http.MethodPost, "pulses/deduplicationEnabled", "true")
}

// errPulsarConflict is the admin API's answer to the creation of something that exists.
var errPulsarConflict = errors.New("409 Conflict")

// administerPulsar sends a request to the admin API. The path begins with a topic of the default namespace.
func (w *workload) administerPulsar(ctx context.Context, method, path, body string) error {
	url := w.scheme("http") + w.pulsarAdmin.Addr() + "/admin/v2/persistent/public/default/" + path
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.SetBasicAuth(appUser, w.password)
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Transport{TLSClientConfig: w.serverTLS.Clone(), DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusConflict {
		return fmt.Errorf("%s %s: %w", method, path, errPulsarConflict)
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s", method, path, resp.Status)
	}
	return nil
}

func producePulsar(w *workload, l *ledger) {
	const window = 3
	c := &pulsar.Conn{Err: net.ErrClosed}
	w.send(250*time.Millisecond, func(n int) error {
		var bodies [window]string
		var acknowledged [window]func()
		for i := range window {
			bodies[i], acknowledged[i] = l.next("", 0)
		}
		return w.retry(func(context.Context) error {
			if c.Err != nil {
				c.Close()
				c = w.dialPulsarLeader(pulsarTopic)
				pulsar.Ask[pulsar.ProducerSuccess](c, &pulsar.Producer{Topic: pulsarTopic, Name: "soak"})
			}
			for i, body := range bodies {
				c.Publish(pulsar.Metadata{Producer: "soak", Sequence: int64(n*window + i)}, body)
			}
			for _, done := range acknowledged {
				pulsar.Await[pulsar.SendReceipt](c)
				if c.Err == nil {
					done()
				}
			}
			return c.Err
		})
	})
}

func consumePulsar(w *workload, r *reader, topic string, kind int32) error {
	c := w.dialPulsarLeader(topic)
	defer c.Close()
	defer context.AfterFunc(w.ctx, c.Close)()
	pulsar.Ask[pulsar.Success](c, &pulsar.Subscribe{Topic: topic, Subscription: "pulses", Type: kind, Earliest: true})
	for {
		asked := time.Now()
		id := pulsar.Ask[pulsar.Message](c, &pulsar.Flow{Permits: 1}).ID
		if c.Err != nil {
			return c.Err
		}
		entry := fmt.Sprint(id.Entry)
		r.received(c.Payload(), entry, asked)
		response := pulsar.Ask[pulsar.AckResponse](c, &pulsar.Ack{IDs: []pulsar.MessageID{id}, RequestID: new(uint64)})
		if c.Err == nil && response.Code == nil {
			r.settled(entry)
		}
	}
}
