package console

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/gobwas/ws"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

func init() {
	cases["disconnect AMQP 1.0"] = testDisconnectAMQP10
	cases["disconnect OpenWire"] = testDisconnectOpenWire
	cases["disconnect Pulsar"] = testDisconnectPulsar
	cases["disconnect gRPC"] = testDisconnectGRPC
	cases["disconnect HTTP"] = testDisconnectHTTP
	cases["disconnect WebSocket"] = testDisconnectWebSocket
}

const disconnectReason = "planned maintenance"

// disconnectClient closes the connection of the client that has a text in its ID or software.
func disconnectClient(s suite, protocol, text string) client.ClientConnection {
	s.Helper()
	c := openConnection(s, client.ClientConnectionFilter{Protocol: protocol, Find: text})
	s.ok(s.admin.CloseClientConnection(s.Context(), c.ID, disconnectReason))
	return c
}

// readUntilClosed returns all that the broker has sent on a connection with a deadline.
func readUntilClosed(s suite, nc net.Conn) string {
	s.Helper()
	got, err := io.ReadAll(nc)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		s.Fatalf("the connection stays open after %q", got)
	}
	return string(got)
}

func dialAddress(u user, addr string) *tls.Conn {
	u.s.Helper()
	nc, err := tls.Dial("tcp", addr, u.tls)
	u.s.must(err)
	u.s.Cleanup(func() { _ = nc.Close() })
	u.s.must(nc.SetDeadline(time.Now().Add(brokertest.Patience)))
	return nc
}

func testDisconnectAMQP10(s suite) {
	ctx, cancel := s.c.Context()
	defer cancel()
	conn, err := amqp10.Dial(ctx, "amqps://"+s.b.Addr("amqp"), &amqp10.ConnOptions{TLSConfig: s.root().tls.Clone(),
		SASLType: amqp10.SASLTypeExternal(""), ContainerID: "conns-container"})
	s.must(err)
	s.Cleanup(func() { _ = conn.Close() })
	session, err := conn.NewSession(ctx, nil)
	s.must(err)
	sender, err := session.NewSender(ctx, "conns-parcels", nil)
	s.must(err)
	s.must(sender.Send(ctx, &amqp10.Message{Header: &amqp10.MessageHeader{Durable: true}, Value: "parcel"}, nil))
	s.root().shows("/topic?name=conns-parcels", "conns-container", "<td>amqp-1.0</td>")

	disconnectClient(s, "amqp-1.0", "conns-container")
	select {
	case <-conn.Done():
		if err := conn.Err(); err == nil || !strings.Contains(err.Error(), disconnectReason) {
			s.Errorf("the client got %v", err)
		}
	case <-time.After(brokertest.Patience):
		s.Fatal("the connection stays open")
	}
}

func testDisconnectOpenWire(s suite) {
	nc := dialListener(s.root(), "openwire")
	s.ok(openwire.Connect(nc, "", "", "conns-jms"))
	disconnectClient(s, "openwire", "conns-jms")
	readUntilClosed(s, nc)
}

func testDisconnectPulsar(s suite) {
	nc := dialListener(s.root(), "pulsar")
	s.ok(nc.Write(pulsar.Frame(&pulsar.Connect{ClientVersion: "conns-pulsar", ProtocolVersion: 21})))
	disconnectClient(s, "pulsar", "conns-pulsar")
	readUntilClosed(s, nc)
}

func testDisconnectGRPC(s suite) {
	cc, err := grpc.NewClient(s.b.GRPCAddr(), grpc.WithTransportCredentials(credentials.NewTLS(s.root().tls)),
		grpc.WithUserAgent("conns-stub"), grpc.WithNoProxy())
	s.must(err)
	defer cc.Close()
	ctx, cancel := s.c.Context()
	defer cancel()
	s.ok(pb.NewConnectionsClient(cc).ListClientConnections(ctx, &pb.ListClientConnectionsRequest{}))
	disconnectClient(s, "grpc", "conns-stub")
	if changed := cc.WaitForStateChange(ctx, connectivity.Ready); !changed {
		s.Error("the connection stays open")
	}
}

func testDisconnectHTTP(s suite) {
	page, err := url.Parse(s.b.ConsoleURL())
	s.must(err)
	nc := dialAddress(s.root(), page.Host)
	s.ok(fmt.Fprintf(nc, "GET /clients HTTP/1.1\r\nHost: %s\r\nUser-Agent: conns-browser\r\n\r\n", page.Host))
	disconnectClient(s, "", "conns-browser")
	readUntilClosed(s, nc)
}

func testDisconnectWebSocket(s suite) {
	nc := dialListener(s.root(), "stomp")
	dialer := ws.Dialer{Protocols: []string{"v12.stomp"}}
	_, _, err := dialer.Upgrade(nc, &url.URL{Scheme: "wss", Host: s.b.Addr("stomp"), Path: "/ws"})
	s.must(err)
	connect := []byte(stomp.Login("", "", "conns-page"))
	s.must(ws.WriteFrame(nc, ws.MaskFrame(ws.NewTextFrame(connect))))
	connected, err := ws.ReadHeader(nc)
	s.must(err)
	s.ok(io.CopyN(io.Discard, nc, connected.Length))
	if c := disconnectClient(s, "stomp", "conns-page"); !c.WebSocket {
		s.Errorf("not listed as WebSocket: %+v", c)
	}
	if got := readUntilClosed(s, nc); !strings.Contains(got, disconnectReason) {
		s.Errorf("the client got %q", got)
	}
}

func TestDisconnectAtAnotherBroker(t *testing.T) {
	s := start(t, 2)
	root := s.root()
	nc := dialAddress(root, s.c.Broker(2).Addr("kafka"))
	c := openConnection(s, client.ClientConnectionFilter{Protocol: "kafka", Address: nc.LocalAddr().String()})
	root.shows("/clients?protocol=kafka&broker=2", c.ID)
	root.does("close-connection", "id", c.ID)
	readUntilClosed(s, nc)
}
