package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/eclipse/paho.golang/packets"
	"golang.org/x/sync/errgroup"
)

const (
	fastSubscribers   = 6
	broadcastMessages = 500_000
)

// slowSubscriber measures the fast MQTT subscribers of a topic, alone and beside one that reads nothing.
func (t *trial) slowSubscriber(ctx context.Context) error {
	var rates [2]float64
	count := t.scaled(broadcastMessages)
	for slow := range rates {
		c, err := t.broadcast(ctx, slow, count)
		if err != nil {
			return err
		}
		rates[slow] = float64(count) / c.took.Seconds()
	}
	t.note("Messages/s for each fast subscriber", rates[0])
	t.note("Share of that rate beside a slow one", rates[1]/rates[0])
	return t.notePeak(0, "under load")
}

// broadcast returns when the fast subscribers have all messages. The number of slow ones also names the topic.
func (t *trial) broadcast(ctx context.Context, slow, count int) (cost, error) {
	clients, ctx := errgroup.WithContext(ctx)
	topic, first := fmt.Sprint("broadcast/", slow), slow*(fastSubscribers+1)
	devices := make([]*device, 1+fastSubscribers+slow)
	for i := range devices {
		d, err := t.connectDevice(ctx, first+i)
		if err == nil && i > 0 {
			err = d.subscribe(topic)
		}
		if err != nil {
			return cost{}, err
		}
		devices[i] = d
	}
	return t.costOf(func() error {
		for _, d := range devices[1 : 1+fastSubscribers] {
			clients.Go(func() error { return d.acknowledge(count) })
		}
		clients.Go(func() (err error) {
			for left := count; left > 0 && err == nil; left -= reportWindow {
				topics := slices.Repeat([]string{topic}, min(left, reportWindow))
				err = devices[0].publish(topics, make([]byte, reportBytes))
			}
			return err
		})
		return clients.Wait()
	})
}

// acknowledge receives a number of messages.
func (d *device) acknowledge(count int) error {
	for range count {
		got, err := d.receive(packets.PUBLISH)
		if err != nil {
			return err
		}
		ack := packets.Puback{PacketID: got.PacketID(), Properties: &packets.Properties{}}
		if _, err := ack.WriteTo(d); err != nil {
			return err
		}
	}
	return d.Flush()
}
