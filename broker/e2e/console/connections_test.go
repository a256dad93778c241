package console

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/mqttclient"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/client"
)

func init() {
	cases["connections of AMQP"] = testAMQPConnection
	cases["connections of MQTT"] = testMQTTConnection
	cases["connections of STOMP"] = testSTOMPConnection
	cases["connections of tenants"] = testConnectionsOfTenants
}

// openConnection waits until exactly one open connection matches a filter.
func openConnection(s suite, filter client.ClientConnectionFilter) (found client.ClientConnection) {
	s.Helper()
	s.c.Eventually("the connection is listed", func() error {
		list, err := s.admin.ListClientConnections(s.Context(), filter)
		open := slices.DeleteFunc(list.Connections, func(c client.ClientConnection) bool { return !c.Closed.IsZero() })
		if err != nil || len(open) != 1 {
			return fmt.Errorf("%+v, %v", open, err)
		}
		found = open[0]
		return nil
	})
	return found
}

func dialListener(u user, protocol string) *tls.Conn {
	u.s.Helper()
	return dialAddress(u, u.s.b.Addr(protocol))
}

func testAMQPConnection(s suite) {
	root := s.root()
	dial := func(name string) (*amqp.Connection, *amqp.Channel) {
		conn, err := amqp.DialConfig("amqps://"+s.b.Addr("amqp")+"/", amqp.Config{TLSClientConfig: root.tls.Clone(),
			SASL: []amqp.Authentication{&amqp.ExternalAuth{}}, Properties: amqp.Table{"connection_name": name}})
		s.must(err)
		s.Cleanup(func() { _ = conn.Close() })
		ch, err := conn.Channel()
		s.must(err)
		return conn, ch
	}
	take := func(ch *amqp.Channel) (d amqp.Delivery) {
		s.c.Eventually("a message", func() (err error) {
			var ok bool
			if d, ok, err = ch.Get("conns-jobs", false); !ok {
				return fmt.Errorf("there is none: %v", err)
			}
			return nil
		})
		return d
	}
	conn, ch := dial("<b>evil</b> conns-worker")
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	s.ok(ch.QueueDeclare("conns-jobs", true, false, false, false, nil))
	s.must(ch.QueueBind("conns-jobs", "conns", "amq.direct", false, nil))
	s.must(ch.PublishWithContext(s.Context(), "amq.direct", "conns", false, false, amqp.Publishing{Body: []byte("job")}))
	take(ch)
	for _, page := range []string{"/queue", "/topic"} {
		root.shows(page+"?name=conns-jobs", "conns-worker", "amqp through exchange <code>amq.direct", "!No producers")
	}

	c := openConnection(s, client.ClientConnectionFilter{Protocol: "amqp", Find: "CONNS-worker"})
	if c.User != "broker-1" || c.Address != conn.LocalAddr().String() || c.BytesIn.Total == 0 || c.BytesOut.Total == 0 {
		s.Errorf("%+v", c)
	}
	root.shows("/clients?protocol=amqp&find=conns-worker&order=newest&broker=1", c.Address, "1 connection<")
	root.shows("/connection?address="+c.Address, c.ID, "conns-worker", "Close connection")
	root.shows(preview("close-connection", "id", c.ID), c.Address, "flotilla connection close "+c.ID)
	root.does("close-connection", "id", c.ID, "reason", "it is stuck")
	select {
	case err := <-closed:
		if err == nil || err.Code != amqp.ConnectionForced || !strings.Contains(err.Reason, "it is stuck") {
			s.Errorf("the client got %v", err)
		}
	case <-time.After(brokertest.Patience):
		s.Fatal("the connection stays open")
	}
	s.audited("CloseClientConnection", c.ID, "it is stuck", c.Address)
	root.shows("/connection?id="+c.ID, "This connection is not open")
	_, ch = dial("conns-successor")
	if d := take(ch); string(d.Body) != "job" || !d.Redelivered {
		s.Errorf("the next consumer got %+v", d)
	}
}

func testMQTTConnection(s suite) {
	s.c.CreateTopic("conns-readings", 1, 1)
	sensor, err := mqttclient.Connect(dialListener(s.root(), "mqtt"),
		packet.Login{Version: packet.V5, CleanStart: true, ClientID: "conns-sensor"})
	s.must(err)
	s.must(sensor.Send(packet.Packet{Type: packet.Publish, Topic: mqtt.NamedPrefix + "conns-readings",
		Payload: []byte("21.5")}))
	s.root().shows("/topic?name=conns-readings", "conns-sensor", "<td>mqtt</td><td>broker-1</td>")

	reader := s.user("conns-reader", allow(api.OpRead, api.ResourceTopic, "conns-*")).client().Admin()
	list, err := reader.ListTopicProducers(s.Context(), "conns-readings", 0)
	s.must(err)
	if len(list.Producers) != 1 {
		s.Fatalf("%+v", list)
	}
	if p := list.Producers[0]; p.ClientID != "conns-sensor" || p.User+p.Host != "" || p.Messages.Total != 1 {
		s.Errorf("a consumer of the topic sees %+v", p)
	}
	s.user("conns-guest", allow(api.OpDescribe, api.ResourceTopic, "conns-*"),
		allow(api.OpDescribeConfigs, api.ResourceTopic, "conns-*")).
		shows("/topic?name=conns-readings", "Requires the read permission", "!conns-sensor")

	c := openConnection(s, client.ClientConnectionFilter{Protocol: "mqtt", Find: "conns-sensor"})
	s.ok(s.admin.CloseClientConnection(s.Context(), c.ID, ""))
	got, err := sensor.Next()
	if err != nil || got.Type != packet.Disconnect || got.Reason != packet.AdministrativeAction {
		s.Errorf("the client got %+v, %v", got, err)
	}
	readUntilClosed(s, sensor.Socket)
}

func testSTOMPConnection(s suite) {
	conn, err := stomp.Connect(dialListener(s.root(), "stomp"), "", "", "conns-stomp")
	s.must(err)
	c := openConnection(s, client.ClientConnectionFilter{Protocol: "stomp", Find: "conns-stomp"})
	s.ok(s.admin.CloseClientConnection(s.Context(), c.ID, "maintenance"))
	if frame, err := conn.Expect("ERROR"); err != nil || !strings.Contains(frame.Body, "maintenance") {
		s.Errorf("the client got %q, %v", frame, err)
	}
}

func testConnectionsOfTenants(s suite) {
	one, other := s.tenant("conns-one"), s.tenant("conns-other")
	watcher := s.user("conns-watcher", allow(api.OpDescribe, api.ResourceCluster, api.ClusterName))
	nc := dialListener(one, "kafka")
	c := openConnection(s, client.ClientConnectionFilter{Protocol: "kafka", User: "owner@conns-one"})

	// Each request of the console closes its connection, so its earlier ones are among the recent clients.
	one.shows("/clients", c.ID, ">closed<", "!broker-1")
	for _, outsider := range []user{other, watcher} {
		outsider.shows("/clients", "!"+c.ID, "!conns-one")
		outsider.shows("/connection?id="+c.ID, "This connection is not open")
	}
	if status, page := other.post("close-connection", "id", c.ID); status == http.StatusSeeOther {
		s.Errorf("another tenant has closed the connection:\n%s", page)
	}
	if _, err := watcher.client().Admin().CloseClientConnection(s.Context(), c.ID, ""); err == nil {
		s.Error("a user without ALTER has closed the connection")
	}
	openConnection(s, client.ClientConnectionFilter{ID: c.ID})
	one.does("close-connection", "id", c.ID)
	if _, err := nc.Read(make([]byte, 1)); err != io.EOF {
		s.Errorf("the Kafka client got %v", err)
	}
}
