package e2e

import (
	"bytes"
	"compress/zlib"
	"crypto/tls"
	"encoding/binary"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

func withOpenWire(cfg *broker.Config) {
	if err := cfg.SetOption("openwire-addr", "127.0.0.1:0"); err != nil {
		panic(err)
	}
}

var prefetching = codec.ConsumerInfo{Prefetch: 100}

func TestCluster(t *testing.T) {
	cluster := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		withOpenWire(cfg)
		cfg.AutoBalanceLeaders = false // a change of leader may repeat a dead letter
	}})
	for name, run := range map[string]func(*peer){
		"bodies": bodies, "acknowledgements": acknowledgements, "pulls": pulls, "window": window, "topics": topics,
		"temporaries": temporaries, "transactions": transactions, "replay": replay, "audit": audit,
		"refusals": refusals, "malformed": malformed, "heartbeats": heartbeats, "exclusive": exclusive,
		"padding": padding, "groups": groups, "abandoned reply": abandonedReply, "wildcard": wildcard,
		"interrupted request": interruptedRequest,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run((&peer{T: t, cluster: cluster}).connect(1, codec.ConnectionInfo{}))
		})
	}
}

func compressed(m codec.Message) *codec.Message {
	var b bytes.Buffer
	if m.Kind == codec.BytesMessage {
		b.Write(binary.BigEndian.AppendUint32(nil, uint32(len(m.Content))))
	}
	w := zlib.NewWriter(&b)
	_, _ = w.Write(m.Content)
	_ = w.Close()
	m.Content, m.Compressed = b.Bytes(), true
	return &m
}

func bodies(p *peer) {
	const text = "a\x00é😀"
	p.send("bodies", text)
	p.equal(string(p.cluster.ReadAll("bodies", 0)[0].Value), text)
	p.consume("bodies", prefetching)
	p.expect(text)
	values := []any{nil, true, int8(-1), jms.Char('é'), int16(2), int32(3), int64(4), float32(5), 6.0, text, []byte{7}}
	for kind, content := range map[byte][]byte{
		codec.PlainMessage: nil, codec.BytesMessage: {0xff}, codec.ObjectMessage: {0xac, 0xed},
		codec.TextMessage: codec.EncodeText([]byte{}), codec.StreamMessage: codec.AppendStream(nil, values),
		codec.MapMessage: codec.AppendMap(nil, map[string]any{"list": values}, false),
	} {
		m := p.message("bodies", "")
		m.Kind, m.Content, m.Properties = kind, content, codec.AppendMap(nil, map[string]any{"n": int16(1)}, false)
		m.CorrelationID, m.Type, m.ReplyTo, m.GroupID, m.GroupSequence = "c", "t", to("topic://r"), "g", 2
		for _, sent := range []codec.Message{*m, *compressed(*m)} {
			p.call(&sent)
			got := await[*codec.MessageDispatch](p).Message
			got.ID.BrokerSequence, got.BrokerOutTime, got.FirstOfGroup = 0, 0, false
			p.equal(got, *m)
		}
	}
}

func acknowledgements(p *peer) {
	p.send("acks", strings.Split("abcdefghij", "")...)
	k := p.consume("acks", codec.ConsumerInfo{Prefetch: 4})
	ds := p.expect("a", "b", "c", "d")
	p.write(ack(codec.IndividualAck, ds[3]))
	p.write(ack(codec.DeliveredAck, ds...))
	ds = append(ds, p.expect("e", "f", "g", "h")...)
	p.write(ack(codec.RedeliveredAck, ds[:3]...))
	p.write(ack(codec.IndividualAck, ds[1]))
	p.write(ack(codec.StandardAck, ds[0], ds[2]))
	p.write(ack(codec.StandardAck, ds[4], ds[6])) // the count leaves out f
	ds = append(ds, p.expect("i", "j")...)
	p.call(ack(codec.PoisonAck, ds[7]))
	p.equal(p.holds("ActiveMQ.DLQ", "h")[0].Message.OriginalDestination, to("acks"))
	p.call(ack(codec.ExpiredAck, ds[8]))
	p.holds("ActiveMQ.DLQ", "i")
	p.call(&codec.RemoveInfo{ID: k, LastDelivered: ds[8].Message.ID.BrokerSequence})
	ds = p.holds("acks", "f", "j")
	p.equal([]int32{ds[0].Redeliveries, ds[1].Redeliveries}, []int32{1, 0})
}

func pulls(p *peer) {
	k := p.consume("pulls", codec.ConsumerInfo{})
	p.write(&codec.MessagePull{Consumer: k, Timeout: 10})
	p.expect("")
	p.send("pulls", "a", "b", "c")
	p.consume("pulls", codec.ConsumerInfo{Browser: true, Prefetch: 10})
	p.expect("a", "b", "c", "")
	p.write(&codec.MessagePull{Consumer: k, Timeout: -1})
	p.expect("a")
	p.connect(2, codec.ConnectionInfo{}).holds("pulls", "b", "c")
	p.write(&codec.ConsumerControl{Consumer: k, Prefetch: 10})
	m, began := p.message("pulls", "late"), time.Now()
	m.Properties = codec.AppendMap(nil, map[string]any{"AMQ_SCHEDULED_DELAY": int64(201)}, false)
	p.call(m)
	p.expect("late")
	p.equal(time.Since(began) >= 200*time.Millisecond, true)
}

func exclusive(p *peer) {
	info := codec.ConsumerInfo{Exclusive: true, Prefetch: 1}
	first, second := p.consume("exclusive", info), p.consume("exclusive", info)
	p.send("exclusive", "a", "b", "c")
	for _, text := range []string{"a", "b"} {
		d := p.expect(text)[0]
		p.equal(d.Consumer, first)
		p.call(ack(codec.StandardAck, d))
	}
	p.expect("c")
	p.call(&codec.RemoveInfo{ID: first})
	p.equal(p.expect("c")[0].Consumer, second)
}

func window(p *peer) {
	m := p.message("window, topic://window", "a")
	p.consume("topic://window,queue://window", prefetching)
	p.call(&codec.ProducerInfo{ID: m.Producer, Destination: m.Destination, Window: 1})
	p.write(m)
	p.equal(await[*codec.ProducerAck](p), &codec.ProducerAck{Producer: m.Producer, Size: 1024 + 5})
	ds := p.expect("a", "a")
	p.equal(ds[0].Destination != ds[1].Destination, true)
}

func topics(p *peer) {
	info, durable := codec.ConnectionInfo{ClientID: "shop"}, codec.ConsumerInfo{Subscription: "s", Prefetch: 1}
	q := p.connect(2, info)
	q.consume("topic://prices.>", durable)
	p.dial(3, nil).refused(&info, "InvalidClientIDException")
	q.call(&codec.RemoveInfo{ID: q.id(codec.ConnectionID)})
	p.send("topic://prices.tea", "a")
	q.call(&info) // on the same socket
	q.consume("topic://prices.>", durable)
	p.equal(q.expect("a")[0].Message.Destination, to("topic://prices.tea"))
	q.refused(&codec.RemoveSubscriptionInfo{Subscription: "s"}, "JMSException")
	q.call(&codec.RemoveInfo{ID: q.id(codec.SessionID)})
	q.call(&codec.RemoveSubscriptionInfo{Subscription: "s"})
	q.refused(&codec.RemoveSubscriptionInfo{Subscription: "s"}, "InvalidDestinationException")
}

func (p *peer) watch() *peer {
	p.consume("topic://ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.TempTopic",
		codec.ConsumerInfo{ID: codec.ID{Type: codec.ConsumerID, Session: -1}})
	return p
}

func temporaries(p *peer) {
	near, far := p.connect(1, codec.ConnectionInfo{}).watch(), p.connect(2, codec.ConnectionInfo{}).watch()
	name := "temp-queue://" + p.name + ":1"
	p.call(&codec.DestinationInfo{Destination: to(name)})
	m := p.message("requests", "request")
	m.ReplyTo = to(name)
	p.call(m)
	far.consume("requests", prefetching)
	for _, q := range []*peer{near, far} {
		p.equal(q.expect("")[0].Message.Advisory, codec.DestinationInfo{Destination: to(name)})
	}
	far.expect("request")
	far.send(name, "reply")
	p.holds(name, "reply")
	p.call(&codec.DestinationInfo{Destination: to(name), Remove: true})
	p.equal(near.expect("")[0].Message.Advisory.Remove, true)
	near.refused(near.message(name, "late"), "DestinationDoesNotExistException")
}

func transactions(p *peer) {
	p.send("in", "a", "b")
	k := p.consume("in", prefetching)
	ds := p.expect("a", "b")
	p.call(p.transact(codec.Rollback, p.message("out", "rolled back"), ds...))
	p.refused(p.transact(codec.Commit, p.message("amq.missing", "failed"), ds...), "RolledBack")
	commit := p.transact(codec.Commit, p.message("out", "once"), ds...)
	p.call(commit)
	p.refused(commit, "RolledBack")
	p.refused(p.transact(codec.Commit, p.message("out", "twice"), ds...), "RolledBack")
	p.call(&codec.RemoveInfo{ID: k})
	p.holds("in")
	p.holds("out", "once")
}

// replay reconnects while the earlier connection is still open.
func replay(p *peer) {
	p.send("orders", "a")
	info := codec.ConnectionInfo{ID: p.id(codec.ConnectionID), ClientID: "replay", FaultTolerant: true}
	first := p.connect(1, info)
	consumer := codec.ConsumerInfo{ID: first.consume("orders", prefetching), Prefetch: 1}
	stale := first.expect("a")
	info.Reconnect = true
	q := p.connect(2, info)
	first.dropped()
	q.consume("orders", consumer)
	q.refused(q.transact(codec.Commit, q.message("invoices", "its acknowledgement was lost")), "RolledBack")
	q.call(q.transact(codec.Commit, q.message("invoices", "once"), q.expect("a")...))
	q.request(q.transact(codec.Commit, q.message("invoices", "from a stale copy"), stale...))
	q.dropped()
	q = p.connect(3, info)
	q.call(q.transact(codec.Commit, q.message("invoices", "only a send")))
	p.holds("invoices", "once", "only a send")
	p.holds("orders")
}

// interruptedRequest reconnects as the client does if its broker has failed during createConsumer.
func interruptedRequest(p *peer) {
	p.send("interrupted", "a")
	q := p.connect(2, codec.ConnectionInfo{FaultTolerant: true, Reconnect: true})
	replayed := q.request(&codec.ConsumerInfo{ID: q.id(codec.ConsumerID), Destination: to("interrupted"), Prefetch: 10})
	q.write(&codec.Response{})
	q.equal(await[*codec.Response](q).Request, replayed)
	q.send("interrupted", "b")
	q.expect("a", "b")
}

// audit checks that a failover client takes only a repeated send for a duplicate.
func audit(p *peer) {
	p = p.connect(2, codec.ConnectionInfo{FaultTolerant: true})
	m, foreign := p.message("audit", "a"), p.message("audit", "b")
	foreign.ID.Text = "not unique"
	for _, m := range []*codec.Message{m, m, foreign, foreign} {
		p.call(m)
	}
	p.cluster.Produce("audit", 0, "c", "c")
	seen := map[codec.MessageID]int{}
	for range 2 {
		k := p.consume("audit", prefetching)
		for range 6 {
			id := await[*codec.MessageDispatch](p).Message.ID
			seen[codec.MessageID{Producer: id.Producer, Sequence: id.Sequence}]++
		}
		p.call(&codec.RemoveInfo{ID: k, LastDelivered: codec.LastDeliveredUnknown})
	}
	p.equal([]int{seen[m.ID], len(seen)}, []int{2, 11})
}

func refusals(p *peer) {
	p.refused(&codec.TransactionInfo{Transaction: codec.TransactionID{Type: codec.XATransaction}}, "XA")
	p.refused(&codec.ConsumerInfo{ID: p.id(codec.ConsumerID), Destination: to("q"), Selector: "a ="}, "InvalidSelector")
	for part, change := range map[string]func(*codec.Message){
		"blob":                   func(m *codec.Message) { m.Kind = codec.BlobMessage },
		"malformed":              func(m *codec.Message) { m.Properties = []byte{0x7f, 0, 0, 0} },
		"cannot be decompressed": func(m *codec.Message) { m.Compressed = true },
		"InvalidDestination":     func(m *codec.Message) { m.Destination = jms.Destination{} },
		"exceeds the limit":      func(m *codec.Message) { m.Content = make([]byte, 33<<20) },
		"composite":              func(m *codec.Message) { m.Destination.Name = "," },
		"decompressed body exceeds": func(m *codec.Message) {
			m.Content = make([]byte, 33<<20)
			*m = *compressed(*m)
		},
	} {
		m := p.message("refusals", "a")
		change(m)
		p.refused(m, part)
	}
	p.write(p.message("temp-queue://gone", "asynchronous"))
	p.equal(await[*codec.ConnectionError](p).Exception.Class, "org.apache.activemq.DestinationDoesNotExistException")
	p.holds("refusals")
}

func malformed(p *peer) {
	named := &codec.ExceptionResponse{Exception: codec.Exception{Class: "example.Class", Message: "example"}}
	for _, frame := range [][]byte{
		{0, 0, 0, 0}, {0xff, 0xff, 0xff, 0xff}, {0, 0, 0, 1, 99}, {0, 0, 0, 2, codec.TextMessage, 0},
		codec.Append(nil, codec.MaxVersion, named),
	} {
		for _, q := range []*peer{p.dial(1, nil), p.connect(1, codec.ConnectionInfo{})} {
			_, err := q.nc.Write(frame)
			p.must(err)
			e := await[*codec.ConnectionError](q).Exception
			p.equal([]any{e.Class, strings.Contains(e.Message, "example")}, []any{"javax.jms.JMSException", false})
			q.dropped()
		}
	}
}

func heartbeats(p *peer) {
	p = p.dial(1, map[string]any{"MaxInactivityDuration": int64(500)})
	p.write(&codec.ConnectionInfo{})
	await[*codec.KeepAliveInfo](p)
	p.dropped()
}

func TestSecured(t *testing.T) {
	p, dir := &peer{T: t}, t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	p.must(err)
	dir = filepath.Join(dir, "1")
	p.must(ca.IssueBroker(dir, "1", nil, time.Hour))
	p.cluster = brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withOpenWire(cfg)
		cfg.TLSDir, cfg.SuperUsers = dir, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
	}})
	native, err := client.New([]string{p.cluster.Broker(1).GRPCAddr()}, client.WithTLSDir(dir))
	p.must(err)
	defer native.Close()
	admin := native.Admin()
	p.must(admin.SetPassword(t.Context(), "ada", "secret"))
	_, err = admin.CreateTenant(t.Context(), client.TenantSpec{Name: "acme", Admin: "ada", Password: "secret"})
	p.must(err)
	p.tls, err = client.LoadTLS(dir)
	p.must(err)
	p.tls.ServerName = "127.0.0.1"
	root := p.connect(1, codec.ConnectionInfo{ClientID: "same"})
	root.send("a", "root")

	p.tls = &tls.Config{RootCAs: p.tls.RootCAs, ServerName: p.tls.ServerName}
	p.dial(1, nil).refused(&codec.ConnectionInfo{}, "SecurityException")
	p.dial(1, nil).refused(&codec.ConnectionInfo{User: "ada", Password: "wrong"}, "SecurityException")
	p.dial(1, nil).refused(&codec.ConnectionInfo{User: "ada", Password: "secret"}, "SecurityException") // has no ACL
	p.must(admin.CreateACLs(t.Context(),
		client.ACL{Resource: "topic", Name: "unrelated", Principal: "User:ada", Host: "*", Operation: "describe"}))
	early := p.dial(1, nil)
	early.request(early.message("a", "before the login"))
	early.dropped()

	ada := p.connect(1, codec.ConnectionInfo{User: "ada", Password: "secret"}).watch()
	ada.refused(ada.message("a", "denied"), "SecurityException")
	ada.refused(ada.transact(codec.Commit, ada.message("a", "denied")), "RolledBack")
	p.must(admin.CreateACLs(t.Context(),
		client.ACL{Resource: "topic", Name: "a", Principal: "User:ada", Host: "*", Operation: "write"}))
	for _, browser := range []bool{false, true} {
		ada.refused(&codec.ConsumerInfo{ID: ada.id(codec.ConsumerID), Destination: to("a"), Browser: browser},
			"SecurityException")
	}

	tenant := p.connect(1, codec.ConnectionInfo{User: "ada@acme", Password: "secret", ClientID: "same"})
	tenant.call(&codec.DestinationInfo{Destination: to("temp-queue://private")})
	tenant.send("a", "tenant")
	ada.inbox = nil
	ada.call(&codec.ProducerInfo{ID: ada.id(codec.ProducerID), Destination: to("a")})
	ada.send("a", "ada")
	p.equal(len(ada.inbox), 0) // no advisory
	root.refused(root.message("temp-queue://private", "root"), "DestinationDoesNotExist")
	tenant.holds(">", "tenant")
	root.holds(">", "root", "ada")
	scheduledTopics(admin, root, ada, tenant)
	p.must(admin.SetPassword(t.Context(), "ada", "changed"))
	ada.dropped()
}
