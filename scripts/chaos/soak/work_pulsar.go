package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/internal/pulsarwire"
)

func init() { register("pulsar", pulsarDeduplication) }

const pulsarTopic = "persistent://public/default/pulses"

// Types of subscriptions.
const pulsarExclusive, pulsarShared = 0, 1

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
	w.loop(200*time.Millisecond, func(int) error { return consumePulsar(w, r, pulsarTopic, pulsarExclusive) })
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
	c := &pulsarwire.Conn{Err: net.ErrClosed}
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
				c.Send(pulsarwire.Producer, pulsarwire.Fields{1: pulsarTopic, 2: 0, 3: 0, 4: "soak"}, "")
				c.Await(pulsarwire.ProducerSuccess)
			}
			for i, body := range bodies {
				metadata := pulsarwire.Fields{1: "soak", 2: n*window + i, 3: int(time.Now().UnixMilli())}
				c.Send(pulsarwire.Send, pulsarwire.Fields{1: 0, 2: n*window + i}, sized(metadata.Encode())+body)
			}
			for _, done := range acknowledged {
				if c.Await(pulsarwire.Receipt) != nil {
					done()
				}
			}
			return c.Err
		})
	})
}

func consumePulsar(w *workload, r *reader, topic string, kind int) error {
	c := w.dialPulsarLeader(topic)
	defer c.Close()
	defer context.AfterFunc(w.ctx, c.Close)()
	c.Send(pulsarwire.Subscribe, pulsarwire.Fields{1: topic, 2: "pulses", 3: kind, 4: 0, 5: 0, 13: 1}, "") // Earliest
	c.Await(pulsarwire.Success)
	for {
		asked := time.Now()
		c.Send(pulsarwire.Flow, pulsarwire.Fields{1: 0, 2: 1}, "")
		id := c.Await(pulsarwire.Message).Text(2)
		if c.Err != nil {
			return c.Err
		}
		entry := fmt.Sprint(pulsarwire.Decode([]byte(id))[2])
		r.received(c.Payload(), entry, asked)
		c.Send(pulsarwire.Ack, pulsarwire.Fields{1: 0, 2: 0, 3: id, 8: 0}, "")
		if response := c.Await(pulsarwire.AckResponse); response != nil && response[4] == nil {
			r.settled(entry)
		}
	}
}
