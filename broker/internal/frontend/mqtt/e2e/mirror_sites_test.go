package e2e

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	linkName     = "dr"
	sitePassword = "a long password"
)

// site is a cluster of one broker that can be the target of a mirror.
type site struct {
	suite
	// lagging keeps the site's mirrors from fetching records. They still copy everything else.
	lagging *atomic.Bool
}

type laggingConn struct {
	net.Conn
	lagging *atomic.Bool
	fetches atomic.Bool
}

func (c *laggingConn) Write(p []byte) (int, error) {
	if len(p) >= 6 && kmsg.Key(binary.BigEndian.Uint16(p[4:])) == kmsg.Fetch {
		c.fetches.Store(true)
	}
	return c.Conn.Write(p)
}

func (c *laggingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.fetches.Load() && c.lagging.Load() {
		return 0, net.ErrClosed
	}
	return n, err
}

func startSite(t *testing.T, tune ...func(*broker.Config)) site {
	lagging := new(atomic.Bool)
	s := site{suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		cfg.OffsetsPartitions = 1
		cfg.Seams.MirrorDial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &laggingConn{Conn: conn, lagging: lagging}, nil
		}
		for _, f := range tune {
			f(cfg)
		}
	}})}, lagging}
	s.until("the feature level", func() bool { return s.broker().Metadata(nil).Level >= feature.MirroredState })
	return s
}

// startSites returns two clusters whose partitions get different IDs.
func startSites(t *testing.T) (east, west site) {
	t.Parallel()
	east, west = startSite(t), startSite(t)
	west.cluster.CreateTopic("local", 3, 1)
	return east, west
}

// startSecuredSites returns two clusters with TLS and ACLs. dir has the certificate of the user mirror.
func startSecuredSites(t *testing.T) (east, west site, dir string) {
	t.Parallel()
	dir = t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	must(t, err)
	must(t, ca.IssueBroker(dir+"/1", "1", nil, time.Hour))
	must(t, ca.IssueClient(dir+"/mirror", "mirror", time.Hour))
	withTLS := func(cfg *broker.Config) { cfg.TLSDir, cfg.BootstrapPassword = dir+"/1", sitePassword }
	return startSite(t, withTLS), startSite(t, withTLS), dir
}

func (s site) trust(dir string) *tls.Config {
	config, err := client.LoadTLS(dir + "/1")
	must(s.T, err)
	return &tls.Config{RootCAs: config.RootCAs}
}

// logIn connects a persistent session to a secured site.
func (s site) logIn(dir, user, clientID string) *device {
	s.Helper()
	login := packet.Login{ClientID: clientID, User: user, Password: sitePassword}
	return secured{suite: s.suite}.dialTLS(s.trust(dir), packet.V311).connect(login)
}

// asSource logs in with the certificate in a folder.
func (s site) asSource(dir string) mirror.Source {
	read := func(name string) string {
		text, err := os.ReadFile(dir + "/" + name)
		must(s.T, err)
		return string(text)
	}
	return mirror.Source{Brokers: []string{s.broker().KafkaAddr()}, TLS: true, CA: read("ca.crt"), Cert: read("tls.crt"),
		Key: read("tls.key")}
}

func (s site) broker() *broker.Broker { return s.cluster.Broker(1) }

func (s site) until(what string, done func() bool) {
	s.Helper()
	s.cluster.Eventually(what, func() error {
		if done() {
			return nil
		}
		all, _ := s.broker().MirrorStatus(s.Context(), mirror.Ref{})
		return fmt.Errorf("mirrors: %+v", all)
	})
}

func (s site) mirror(from site, name, topics string) {
	s.Helper()
	_, err := s.broker().CreateMirror(s.Context(), mirror.CreateRequest{Name: name, Topics: topics,
		Source: mirror.Source{Brokers: []string{from.broker().KafkaAddr()}}})
	must(s.T, err)
}

func (s site) status(name string) mirror.Status {
	s.Helper()
	all, err := s.broker().MirrorStatus(s.Context(), mirror.Ref{Name: name})
	must(s.T, err)
	return all[0]
}

// awaitRound returns after a round that began during the call.
func (s site) awaitRound(name string) {
	s.Helper()
	for range 2 {
		since := time.Now()
		s.until("a round", func() bool { return s.status(name).LastSync.After(since) })
	}
}

// awaitRecords returns when the first partition of a topic has the same end at both sites.
func (s site) awaitRecords(from site, topic string) {
	s.Helper()
	s.until("the records of "+topic, func() bool {
		theirs, err1 := from.broker().DescribeTopic(s.Context(), topic)
		ours, err2 := s.broker().DescribeTopic(s.Context(), topic)
		return err1 == nil && err2 == nil && ours.Partitions[0].HighWatermark == theirs.Partitions[0].HighWatermark
	})
}

func (s site) promote(req mirror.PromoteRequest) error {
	req.Name = linkName
	_, err := s.broker().PromoteMirror(s.Context(), req)
	return err
}

func (s site) switchOver() {
	s.Helper()
	must(s.T, s.promote(mirror.PromoteRequest{Switchover: true}))
}

// wantLoss expects a switchover to be refused with some texts.
func (s site) wantLoss(texts ...string) {
	s.Helper()
	err := s.promote(mirror.PromoteRequest{Switchover: true})
	for _, text := range append(texts, "--allow-state-loss") {
		if !strings.Contains(fmt.Sprint(err), text) {
			s.Fatalf("got %v, want a refusal with %q", err, text)
		}
	}
}

// wantRefused expects that a client cannot have its session at the site.
func (s site) wantRefused(l packet.Login) {
	s.Helper()
	s.dial(1, packet.V5).hello(l).want(packet.ConnAck, packet.ServerBusy)
}

func (s site) retain(topic, payload string) {
	s.Helper()
	p := message(topic, payload)
	p.Retain = true
	d := s.clean(1)
	d.send(p).want(packet.PubAck, packet.Success)
	d.disconnect()
}

// wantRetained expects exactly these retained messages below a prefix. Each is "TOPIC PAYLOAD".
func (s site) wantRetained(prefix string, want ...string) {
	s.Helper()
	d := s.clean(1).subscribeQoS1(prefix + "/#").wantAll(want...)
	s.clean(1).publish(prefix+"/end", "end")
	d.wantAll(prefix + "/end end").disconnect()
}

func (s site) sessions() map[string]mqtt.SessionInfo {
	s.Helper()
	page, err := mqtt.ListSessions(s.Context(), s.broker(), mqtt.ListRequest{})
	must(s.T, err)
	all := map[string]mqtt.SessionInfo{}
	for _, info := range page.Sessions {
		all[info.ClientID] = info
	}
	return all
}

// leave disconnects, and waits until the state has everything that the connection did.
func (s site) leave(d *device, clientID string) {
	s.Helper()
	d.disconnect()
	s.until(clientID+" is offline", func() bool { return !s.sessions()[clientID].Connected })
}

func (s site) deleteSession(clientID string) (deleted bool) {
	s.Helper()
	ids, err := mqtt.DeleteSessions(s.Context(), s.broker(), mqtt.DeleteRequest{ClientIDs: []string{clientID}})
	must(s.T, err)
	return len(ids) > 0
}

func (s site) grant(kind api.ResourceType, name string, op api.Operation) {
	s.Helper()
	must(s.T, s.broker().CreateACLs(s.Context(), []api.ACL{{Type: kind, Name: name, Pattern: api.PatternLiteral,
		Principal: "User:mirror", Host: "*", Operation: op, Permission: api.Allow}})[0])
}
