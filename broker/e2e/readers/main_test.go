package readers

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m, leaks.OfBrokers()...) }

func TestReaders(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.AutoBalanceLeaders, cfg.MetricsAddr = false, "127.0.0.1:0"
		cfg.Compaction.Every = 100 * time.Millisecond
		if err := cfg.SetOption("stomp-addr", "127.0.0.1:0"); err != nil {
			t.Error(err)
		}
	}})
	admin := newAdmin(t, c)
	for _, test := range []struct {
		name string
		run  func(suite)
	}{
		{"figures", testFigures},
		{"actions", testActions},
		{"connected clients", testConnectedClients},
		{"reset to a time", testResetToTime},
		{"other commands do not pretend", testNoPretence},
		{"pause of pollers", testPauseOfPollers},
		{"pause of AMQP consumers", testPauseOfAMQP},
		{"JMS subscription", testJMSSubscription},
		{"trace of all kinds", testTraceOfAllKinds},
		{"trace of a queue", testTraceOfQueue},
		{"trace of AMQP", testTraceOfAMQP},
		{"trace of a retry", testTraceOfRetry},
		{"trace of an expired message", testTraceOfExpired},
		{"trace of a compacted record", testTraceOfCompacted},
		{"trace of transactions", testTraceOfTransactions},
		{"gauges", testGauges}, // stops a broker
	} {
		t.Run(test.name, func(t *testing.T) {
			c.T = t
			test.run(suite{t, c, c.Broker(1), admin})
		})
	}
	c.T = t
}

func newAdmin(t *testing.T, c *brokertest.Cluster, opts ...client.Option) *client.Admin {
	t.Helper()
	var addrs []string
	for _, id := range c.Running() {
		addrs = append(addrs, c.Broker(id).GRPCAddr())
	}
	cl, err := client.New(addrs, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() })
	return cl.Admin()
}

type suite struct {
	*testing.T
	c     *brokertest.Cluster
	b     *broker.Broker
	admin *client.Admin
}

func (s suite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s suite) ok(_ any, err error) {
	s.Helper()
	s.must(err)
}

// refused checks the code and a part of the text of an error.
func (s suite) refused(err error, code client.Code, text string) {
	s.Helper()
	if !errors.Is(err, code) || !strings.Contains(err.Error(), text) {
		s.Errorf("got %v, want %v with %q", err, code, text)
	}
}

// produce appends n records to each of three partitions.
func (s suite) produce(topic string, n int) {
	s.Helper()
	for p := range int32(3) {
		s.c.Produce(topic, p, slices.Repeat([]string{"x"}, n)...)
	}
}

// lines describes each reader as "kind name protocol backlog in-flight clients", with -1 for an unknown figure.
func lines(list client.ReaderList) (out []string) {
	for _, r := range list.Readers {
		line := fmt.Sprint(r.Kind, " ", r.Name, " ", r.Protocol, " ", r.Backlog, r.InFlight, r.Clients)
		if r.Paused {
			line += " paused"
		}
		out = append(out, line)
	}
	for _, u := range list.Unavailable {
		out = append(out, fmt.Sprint("unavailable ", u))
	}
	return out
}

// await waits until the readers with a name, or all if it is empty, are as wanted.
func (s suite) await(topic, name string, want ...string) (list client.ReaderList) {
	s.Helper()
	s.c.Eventually("the readers of "+topic, func() (err error) {
		list, err = s.admin.ListReaders(s.Context(), topic, name)
		if got := lines(list); err == nil && !slices.Equal(got, want) {
			return fmt.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		return err
	})
	return list
}

// get returns a page of a broker's console or metrics.
func (s suite) get(id api.BrokerID, path string) string {
	s.Helper()
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := web.Get("http://" + s.c.Broker(id).MetricsAddr() + path)
	s.must(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	s.must(err)
	return string(body)
}
