package e2e

import (
	"crypto/tls"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/audit"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/mqttclient"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/client"
)

// mqttGreeting is a CONNECT of MQTT 3.1.1 for a clean session.
func mqttGreeting(clientID, user, password string) string {
	p := mqttclient.Hello(packet.Login{Version: packet.V311, CleanStart: true, ClientID: clientID, User: user,
		Password: password})
	return string(p.Append(nil, packet.V311))
}

// The audit log says who was refused a connection, to what, and why. The user ada has no ACL.
func TestAuditExplainsRefusedConnections(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit.log")
	s := startSecuredBroker(t, func(cfg *broker.Config) {
		cfg.AuditLog = path
		for _, protocol := range []string{"amqp", "mqtt", "stomp", "openwire", "pulsar"} {
			if err := cfg.SetOption(protocol+"-addr", "127.0.0.1:0"); err != nil {
				t.Error(err)
			}
		}
	})
	// An attempt is repeated until its refusal is logged, because it may also fail by a timeout.
	type attempt func()
	sendAs := func(config *tls.Config, protocol, greeting string) attempt {
		return func() {
			conn, err := tls.Dial("tcp", s.Broker(1).Addr(protocol), config)
			s.must(err)
			defer conn.Close()
			_, err = conn.Write([]byte(greeting))
			s.must(err)
			s.must(conn.SetReadDeadline(time.Now().Add(5 * time.Second)))
			_, _ = io.Copy(io.Discard, conn)
		}
	}
	send := func(protocol, greeting string) attempt { return sendAs(s.userTLS, protocol, greeting) }
	openVHost := func(vhost string, config *tls.Config, login amqp091.Authentication) attempt {
		return func() {
			conn, err := amqp091.DialConfig("amqps://"+s.Broker(1).Addr("amqp"),
				amqp091.Config{Vhost: vhost, TLSClientConfig: config.Clone(), SASL: []amqp091.Authentication{login}})
			if err == nil {
				_ = conn.Close()
				t.Fatalf("the connection to the virtual host %s was accepted", vhost)
			}
		}
	}
	expect := func(try attempt, listener, principal, outcome, on, reason string) {
		t.Helper()
		s.Eventually("a refusal on "+listener+" with "+reason, func() error {
			try()
			events, err := auditLog(path)
			found := slices.ContainsFunc(events, func(e audit.Event) bool {
				got := []string{string(e.Kind), e.Action, e.Host, e.Listener, e.Principal, e.Outcome, strings.Join(e.On, ",")}
				want := []string{"refusal", "connect", "127.0.0.1", listener, principal, outcome, on}
				return slices.Equal(got, want) && strings.Contains(fmt.Sprint(e.Details["error"]), reason)
			})
			if !found {
				return fmt.Errorf("it is missing from %+v (%v)", events, err)
			}
			return nil
		})
	}

	expect(openVHost("/", s.userTLS, &amqp091.PlainAuth{Username: "ada", Password: adaPassword}),
		"AMQP", "User:ada", "REFUSED", "vhost /", "no permission and no ACL")
	expect(openVHost("missing", s.adminTLS, &amqp091.ExternalAuth{}),
		"AMQP", "User:broker-1", "NOT_FOUND", "vhost missing", "not found")
	expect(send("stomp", stomp.Login("ada", adaPassword, "")),
		"STOMP", "User:ada", "REFUSED", "vhost /", "no permission and no ACL")
	expect(send("openwire", string(openwire.Login("ada", adaPassword, "till"))),
		"OPENWIRE", "User:ada", "REFUSED", "vhost /", "no permission and no ACL")
	expect(send("mqtt", mqttGreeting("kitchen", "ada", adaPassword)),
		"MQTT", "User:ada", "REFUSED", "mqtt-session kitchen", "may not use any MQTT topic")

	openShopOverAMQP10 := func() {
		socket, err := tls.Dial("tcp", s.Broker(1).Addr("amqp"), s.adminTLS)
		s.must(err)
		defer socket.Close()
		conn, err := amqp10.NewConn(t.Context(), socket,
			&amqp10.ConnOptions{HostName: "vhost:shop", SASLType: amqp10.SASLTypeExternal("")})
		if err == nil { // the refusal follows the broker's open frame
			_ = conn.Close()
		}
	}
	expect(openShopOverAMQP10, "AMQP", "User:broker-1", "NOT_IMPLEMENTED", "vhost shop", "only the default virtual host")

	holder, err := tls.Dial("tcp", s.Broker(1).Addr("stomp"), s.adminTLS)
	s.must(err)
	defer holder.Close()
	_, err = stomp.Connect(holder, "", "", "till")
	s.must(err)
	expect(sendAs(s.adminTLS, "stomp", stomp.Login("", "", "till")),
		"STOMP", "User:broker-1", "RESOURCE_LOCKED", "client-id till", "already connected")

	const amqp10WithoutSASL = "AMQP\x00\x01\x00\x00"
	pulsarConnect := string(pulsar.Frame(&pulsar.Connect{ClientVersion: "x", ProtocolVersion: 15}))
	kafka, err := kgo.NewClient(kgo.SeedBrokers(s.Broker(1).KafkaAddr()), kgo.DialTLSConfig(s.userTLS))
	s.must(err)
	defer kafka.Close()
	admin := newClient(t, s.Cluster, client.WithTLS(s.userTLS)).Admin()
	for listener, try := range map[string]attempt{
		"AMQP":   send("amqp", amqp10WithoutSASL),
		"MQTT":   send("mqtt", mqttGreeting("hall", "", "")),
		"PULSAR": send("pulsar", pulsarConnect),
		api.DefaultKafkaListener: func() {
			if _, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), kafka.SeedBrokers()[0]); err == nil {
				t.Fatal("a Kafka client without credentials got metadata")
			}
		},
		api.GRPCListener: func() {
			if _, err := admin.ListTopics(t.Context(), false); err == nil {
				t.Fatal("a gRPC client without credentials listed topics")
			}
		},
	} {
		expect(try, listener, "", api.CodeAuthenticationFailed.String(), "", "no certificate")
	}
}
