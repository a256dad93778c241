package conformance

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

const publishers = 100

var sessions = flag.Int("sessions", 20_000, "devices of BenchmarkReconnect, each of which needs an open file")

// each calls f for all devices at once.
func each(b *testing.B, devices []device, f func(i int, d *device) error) {
	b.Helper()
	var g errgroup.Group
	for i := range devices {
		g.Go(func() error { return f(i, &devices[i]) })
	}
	clienttest.Must(b, g.Wait())
}

func closeAll(devices []device) {
	for i := range devices {
		devices[i].close()
	}
}

// startMosquitto runs Mosquitto without persistence, and with a subscriber queue that drops nothing.
func startMosquitto(b *testing.B) []string {
	need(b, "mosquitto")
	lease, err := ports.Reserve(1)
	clienttest.Must(b, err)
	b.Cleanup(lease.Release)
	host, port, _ := net.SplitHostPort(lease.Addrs[0])
	config := filepath.Join(b.TempDir(), "mosquitto.conf")
	clienttest.Must(b, os.WriteFile(config, fmt.Appendf(nil,
		"listener %s %s\nallow_anonymous true\nmax_queued_messages 0\nmax_inflight_messages 1024\n", port, host), 0o600))
	cmd := clienttest.Command(b, "mosquitto", "-c", config)
	clienttest.Must(b, cmd.Start())
	b.Cleanup(func() { _ = cmd.Wait() })
	return lease.Addrs
}

// BenchmarkPublish measures messages of 100 bytes with QoS 1, until the publishers and a subscriber have all of them.
func BenchmarkPublish(b *testing.B) {
	run := func(b *testing.B, addrs []string) {
		for _, window := range []int{1, 20} {
			for subscribers := range 2 {
				b.Run(fmt.Sprintf("window=%d/subscribers=%d", window, subscribers), func(b *testing.B) {
					publish(b, addrs, window, subscribers)
				})
			}
		}
	}
	b.Run("mosquitto", func(b *testing.B) { run(b, startMosquitto(b)) })
	b.Run("flotilla", func(b *testing.B) { run(b, clienttest.Start(b, "mqtt").Direct["mqtt"]) })
}

func publish(b *testing.B, addrs []string, window, subscribers int) {
	devices, messages := make([]device, publishers+subscribers), b.N/publishers+1
	defer closeAll(devices)
	each(b, devices, func(i int, d *device) error {
		err := d.connect(addrs[i%len(addrs)], packet.Login{ClientID: fmt.Sprint(i), CleanStart: true}, 16<<10)
		if err == nil && i >= publishers {
			err = d.subscribe("sensors/#")
		}
		return err
	})
	b.ResetTimer()
	each(b, devices, func(i int, d *device) error {
		if i >= publishers {
			return d.consume(messages * publishers)
		}
		return d.publish(fmt.Sprint("sensors/", i), messages, window)
	})
	b.ReportMetric(float64(messages*publishers)/b.Elapsed().Seconds(), "messages/s")
}

// BenchmarkReconnect connects all devices to one broker, each with a subscription, and kills that broker. It measures
// the time until all have their sessions back at the others, and the growth of those brokers' resident memory.
func BenchmarkReconnect(b *testing.B) {
	if b.N > 1 {
		b.Skip("run it with -benchtime 1x")
	}
	cluster, devices := clienttest.Start(b, "mqtt"), make([]device, *sessions)
	defer closeAll(devices)
	addrs := cluster.Direct["mqtt"]
	resident := func(broker int) float64 {
		usage, err := cluster.Usage(broker)
		clienttest.Must(b, err)
		return float64(usage.RSS) / 1000 / float64(len(devices))
	}
	name := func(i int) string { return fmt.Sprint("devices/", i, "/commands") }
	first, others := resident(0), resident(1)+resident(2)
	arriving := make(chan struct{}, 1000)
	each(b, devices, func(i int, d *device) error {
		arriving <- struct{}{}
		defer func() { <-arriving }()
		d.dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(i))} // one address would run short of ports
		if err := d.connect(addrs[0], packet.Login{ClientID: name(i)}, 256); err != nil {
			return err
		}
		return d.subscribe(name(i))
	})
	first = resident(0) - first
	b.ResetTimer()
	cluster.Kill(0)
	each(b, devices, func(i int, d *device) error {
		err := d.connect(addrs[1+i%2], packet.Login{ClientID: name(i)}, 256)
		if err == nil && !d.last.SessionPresent {
			err = errors.New("a session was lost")
		}
		return err
	})
	b.StopTimer()
	b.ReportMetric(b.Elapsed().Seconds(), "s")
	b.ReportMetric(first, "KB/session-before")
	b.ReportMetric(resident(1)+resident(2)-others, "KB/session-after")
	each(b, devices[:len(devices)/100*2], func(i int, d *device) error { // a sample shows that subscriptions work
		if i%2 == 0 {
			return d.publish(name(i+1), 1, 1)
		}
		return d.consume(1)
	})
}
