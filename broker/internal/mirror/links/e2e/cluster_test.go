package e2e

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

var link = mirror.Ref{Name: "dr"}

// site is a cluster whose connections to sources can fail.
type site struct {
	*brokertest.Cluster
	t     *testing.T
	ctx   context.Context
	fault atomic.Pointer[fault]
}

// fault loses the requests that contain a text, or only their replies.
type fault struct {
	text  string
	reply bool
	hits  atomic.Int32
}

type faultyConn struct {
	net.Conn
	site *site
	lost atomic.Pointer[fault]
}

func (c *faultyConn) Write(p []byte) (int, error) {
	if f := c.site.fault.Load(); f != nil && bytes.Contains(p, []byte(f.text)) {
		if !f.reply {
			f.hits.Add(1)
			return 0, net.ErrClosed
		}
		c.lost.Store(f)
	}
	return c.Conn.Write(p)
}

func (c *faultyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if f := c.lost.Load(); f != nil {
		f.hits.Add(1)
		return 0, net.ErrClosed
	}
	return n, err
}

func start(t *testing.T, brokers int, tune ...func(*broker.Config)) *site {
	s := &site{t: t, ctx: t.Context()}
	s.Cluster = brokertest.Start(t, brokertest.Options{Brokers: brokers, Tune: func(cfg *broker.Config) {
		cfg.OffsetsPartitions = 1
		cfg.Seams.MirrorDial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &faultyConn{Conn: conn, site: s}, nil
		}
		for _, f := range tune {
			f(cfg)
		}
	}})
	s.until("the newest feature level", func() bool { return s.b().Metadata(nil).Level >= feature.Mirroring })
	return s
}

// pair returns a source with three records in the topic orders, and a target that has copied them.
func pair(t *testing.T, tuneTarget ...func(*broker.Config)) (from, to *site) {
	t.Parallel()
	from, to = start(t, 1), start(t, 1, tuneTarget...)
	from.topic("orders", nil)
	from.Produce("orders", 0, "a", "b", "c")
	try(to.mirror(from, "orders.*")).must(t)
	to.awaitEnd("orders", 3)
	return from, to
}

func (s *site) b() *broker.Broker { return s.Broker(s.Running()[0]) }

func (s *site) source() (out mirror.Source) {
	for _, id := range s.Running() {
		out.Brokers = append(out.Brokers, s.Broker(id).KafkaAddr())
	}
	return out
}

func (s *site) mirror(from *site, pattern string) (mirror.Status, error) {
	return s.b().CreateMirror(s.ctx, mirror.CreateRequest{Name: link.Name, Source: from.source(), Topics: pattern})
}

func (s *site) promote(req mirror.PromoteRequest) (mirror.Status, error) {
	req.Name = link.Name
	return s.b().PromoteMirror(s.ctx, req)
}

func (s *site) status() mirror.Status { return try(s.b().MirrorStatus(s.ctx, link)).must(s.t)[0] }

func (s *site) topic(name string, settings map[string]string) {
	s.t.Helper()
	try(s.b().CreateTopic(s.ctx, api.CreateTopicRequest{Name: name, Partitions: 1, Settings: settings})).must(s.t)
}

func (s *site) until(what string, done func() bool) {
	s.t.Helper()
	s.Eventually(what, func() error {
		if done() {
			return nil
		}
		all, _ := s.b().MirrorStatus(s.ctx, mirror.Ref{})
		return fmt.Errorf("mirrors: %+v", all)
	})
}

func (s *site) awaitEnd(topic string, end record.Offset) {
	s.t.Helper()
	s.until(fmt.Sprint(topic, " ends at ", end), func() bool {
		d, err := s.b().DescribeTopic(s.ctx, topic)
		return err == nil && d.Partitions[0].HighWatermark == end
	})
}

func (s *site) awaitWarning(text string) {
	s.t.Helper()
	s.until("a warning: "+text, func() bool { return strings.Contains(fmt.Sprint(s.status().Warnings), text) })
}

func (s *site) checkReadOnly() {
	s.t.Helper()
	try(s.TryProduce(s.ctx, "orders", 0, "refused")).fails(s.t, "read-only")
}

func (s *site) values(topic string) (out string) {
	for _, r := range s.ReadAll(topic, 0) {
		out += string(r.Value)
	}
	return out
}

func (s *site) kafka(opts ...kgo.Opt) *kgo.Client {
	opts = append(opts, kgo.SeedBrokers(s.source().Brokers...), kgo.DefaultProduceTopic("orders"))
	c := try(kgo.NewClient(opts...)).must(s.t)
	s.t.Cleanup(c.Close)
	return c
}

func (s *site) commit(group string, offset record.Offset) {
	s.Eventually("the commit", func() error {
		_, _ = s.b().FindCoordinator(s.ctx, group)
		return s.b().CommitOffsets(s.ctx, api.MemberRef{Group: group, Generation: -1}, []api.OffsetCommit{
			{TopicPartition: api.TopicPartition{Topic: "orders"}, Offset: offset, LeaderEpoch: 77, Metadata: "note"}})
	})
}

func (s *site) committed(group string) api.OffsetCommit {
	list, _ := s.b().FetchOffsets(s.ctx, group, nil)
	return append(list, api.OffsetCommit{Offset: -1})[0]
}

type result[T any] struct {
	value T
	err   error
}

func try[T any](value T, err error) result[T] { return result[T]{value, err} }

func (r result[T]) must(t *testing.T) T {
	t.Helper()
	equal(t, r.err, nil)
	return r.value
}

func (r result[T]) fails(t *testing.T, text string) {
	t.Helper()
	if r.err == nil || !strings.Contains(r.err.Error(), text) {
		t.Fatalf("got error %v, want one with %q", r.err, text)
	}
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}
