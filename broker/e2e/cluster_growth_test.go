package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

type growthSettings = map[string]string

// eager makes a topic grow to four partitions under the least load.
func eager() growthSettings {
	return growthSettings{"partitions.auto.max": "4", "partitions.auto.bytes.per.second": "1024",
		"partitions.auto.window.ms": "200"}
}

// growthSuite is one test on a secured broker. The simulation has the faults.
type growthSuite struct {
	*testing.T
	ctx      context.Context
	b        *broker.Broker
	dir      string
	ca       *secure.Authority
	operator *tls.Config
}

func TestGrowth(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s := growthSuite{T: t, ctx: ctx, dir: t.TempDir()}
	var err error
	s.ca, _, err = secure.OpenAuthority(s.dir)
	s.must(err)
	s.must(s.ca.IssueBroker(filepath.Join(s.dir, "1"), "1", nil, time.Hour))
	s.operator = s.certify("operator")
	s.b = brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.Seams.LoadInterval = filepath.Join(s.dir, "1"), 100*time.Millisecond
		for _, name := range []string{"operator", "broker-1"} {
			cfg.SuperUsers = append(cfg.SuperUsers, api.Principal{Type: api.UserPrincipal, Name: name})
		}
		for _, name := range []string{"kafka", "http", "metrics"} {
			s.must(cfg.SetOption(name+"-addr", "127.0.0.1:0"))
		}
		s.must(cfg.SetOption("console", "full"))
	}}).Broker(1)
	s.await("the feature level", func() bool { return s.b.Metadata(nil).Level >= feature.Elasticity })
	var wg sync.WaitGroup
	for name, test := range map[string]func(growthSuite){
		"classic": func(s growthSuite) {
			testJoinedGroup(s, "classic", kgo.Balancers(kgo.CooperativeStickyBalancer()))
		},
		"consumer":      func(s growthSuite) { testJoinedGroup(s, "consumer", kgo.ServerSideBalancer()) },
		"offline":       testOfflineGroup,
		"subscriptions": testSubscriptions,
		"refusals":      testGrowthRefusals,
		"tenant":        testTenant,
		"mirror":        testMirror,
		"outage":        testOutage,
		"hot keys":      testHotKeys,
	} {
		wg.Go(func() { t.Run(name, func(t *testing.T) { sub := s; sub.T = t; test(sub) }) })
	}
	wg.Wait()
}

func (s growthSuite) must(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s growthSuite) ok(_ any, err error) { s.Helper(); s.must(err) }

func (s growthSuite) has(got any, want string) {
	if s.Helper(); !strings.Contains(fmt.Sprint(got), want) {
		s.Errorf("got %.2000v, want %q in it", got, want)
	}
}

func (s growthSuite) await(what string, ok func() bool) {
	for s.Helper(); !ok(); {
		select {
		case <-s.ctx.Done():
			s.Fatalf("timed out waiting for %s", what)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (s growthSuite) certify(name string) *tls.Config {
	s.must(s.ca.IssueClient(filepath.Join(s.dir, name), name, time.Hour))
	cfg, err := client.LoadTLS(filepath.Join(s.dir, name))
	s.must(err)
	return cfg
}

func (s growthSuite) connect(as *tls.Config) *client.Client {
	c, err := client.New([]string{s.b.GRPCAddr()}, client.WithTLS(as))
	s.must(err)
	s.Cleanup(func() { _ = c.Close() })
	return c
}

func (s growthSuite) get(as *tls.Config, protocol, path string) string {
	req, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "https://"+s.b.Addr(protocol)+path, nil)
	s.must(err)
	resp, err := (&http.Transport{TLSClientConfig: as, DisableKeepAlives: true}).RoundTrip(req)
	s.must(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	s.must(err)
	return string(body)
}

func (s growthSuite) create(topic string, partitions int32, set growthSettings) error {
	_, err := s.b.CreateTopic(s.ctx, api.CreateTopicRequest{Name: topic, Partitions: partitions, Settings: set})
	return err
}

func (s growthSuite) alter(topic string, set growthSettings) error {
	_, err := s.b.AlterTopic(s.ctx, api.AlterTopicRequest{Name: topic, Set: set})
	return err
}

func (s growthSuite) partitions(topic string) int32 {
	return int32(len(s.b.Metadata([]string{topic}).Topics[0].Partitions))
}

func at(topic string, partition int32) api.TopicPartition {
	return api.TopicPartition{Topic: topic, Partition: partition}
}

func (s growthSuite) append(tp api.TopicPartition, key []byte) {
	s.await("an append", func() bool {
		_, err := s.b.AppendAnywhere(s.ctx, api.AppendRequest{TopicPartition: tp,
			Batch: recordtest.Batch(2, 8000, recordtest.Time(time.Now().UnixMilli()),
				recordtest.Keys(func(int) []byte { return key }))})
		return err == nil
	})
}

// growTo writes to all partitions until there are so many, and each has records.
func (s growthSuite) growTo(topic string, want int32) {
	s.await("growth", func() bool {
		n := s.partitions(topic)
		for p := range n {
			s.append(at(topic, p), nil)
		}
		return n == want
	})
}
