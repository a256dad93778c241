package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

// devicesWithWills has an idle device at each broker, and a subscriber to their wills. The will of a connection must
// arrive if the connection was lost, and must not if the device disconnected.
func devicesWithWills(ctx context.Context, w *workload) error {
	topic := "probes/" + w.name
	if err := w.createTopic(ctx, w.name, 1, map[string]string{"mqtt.filters": topic}); err != nil {
		return err
	}
	p := mqttProber{w: w, keepAlive: pahoKeepAlive, pingTimeout: pahoPingTimeout}
	wills := w.untimedLedger().reader("wills")
	if err := p.startSubscriber(0, topic, wills); err != nil {
		return err
	}
	var withdrawn sync.Map // the bodies of the wills that must not arrive
	for i := range replicas {
		online := w.counter(fmt.Sprint("device ", i+1))
		w.roam("mqtt", i, func(addr string, stay func() bool) error {
			body, due := wills.next("", 0)
			device := p
			device.willTopic, device.will = topic, body
			err := device.idle(addr, online, stay)
			if err == nil {
				withdrawn.Store(body, true)
			} else if errors.Is(err, errDisconnected) {
				due()
			}
			return err
		})
	}
	w.verify = func(context.Context) error {
		wills.mu.Lock()
		defer wills.mu.Unlock()
		for n, at := range wills.lastAt {
			if _, found := withdrawn.Load(strconv.Itoa(n)); found {
				w.record(incident{span: span{at, at}, harm: failure, text: "a will was published without cause"})
			}
		}
		return nil
	}
	return nil
}

// idle stays connected under the counter's name, and advances the counter meanwhile.
func (p mqttProber) idle(addr string, online *counter, stay func() bool) error {
	return p.connect(addr, online.name, nil, func(_ context.Context, c mqtt.Client) error {
		for more := true; c.IsConnectionOpen(); more = stay() {
			if !more {
				return nil
			}
			online.Add(1)
		}
		return errors.New("the device lost its connection")
	})
}
