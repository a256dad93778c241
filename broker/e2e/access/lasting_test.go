package access

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/Azure/go-amqp"
	"github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// lasting is a connection or a response that goes on after its login.
type lasting struct {
	listener, name string
	open           opener
}

// opener logs in. Another goroutine then calls next until that fails, which it must do when the credential ends.
type opener func(h *holder, listener string) (next func() error)

var everythingLasting = []lasting{
	{"console", "download", downloading},
	{"console", "page that waits for a change", awaitingPage},
	{"http", "long poll", repeating("POST /v1/queues/OWN/receive?wait_ms=20000", "")},
	{"http", "server-sent events", followingEvents},
	{"http", "stream of records", streamingRecords},
	{"sqs", "long poll", repeating("ReceiveMessage", `{"QueueUrl":"OWN","WaitTimeSeconds":20}`)},
	{"kinesis", "SubscribeToShard", subscribingToShard},
	{"registry", "connection", repeating("GET /subjects", "")},
	{"iceberg", "connection", repeating("GET /v1/config", "")},
	{"rabbitmq-http", "connection", repeating("GET /api/whoami", "")},
	{"pulsar-http", "connection", repeating("GET /admin/v2/clusters", "")},
	{"grpc", "long poll", taking},
	grpcStream("Cluster/WatchMetadata", func(q string) proto.Message {
		return &pb.GetMetadataRequest{Topics: []string{q}}
	}),
	grpcStream("Log/ProduceStream", func(q string) proto.Message { return produceRequest(q, records("first")) }),
	grpcStream("Log/Fetch", func(q string) proto.Message {
		return &pb.FetchRequest{Add: []*pb.FetchPartition{{Topic: q}}, CreditBytes: 1 << 20, Decode: true}
	}),
	grpcStream("Queues/Receive", func(q string) proto.Message {
		return &pb.ReceiveMessagesRequest{Queue: &pb.QueueRef{Queue: q}, Credit: 100}
	}),
	{"pubsub", "StreamingPull", pullingStream},
	{"kafka", "connection", connectingKafka},
	{"amqp", "connection of 0-9-1", connectingAMQP},
	{"amqp", "connection of 1.0", connectingAMQP10},
	{"mqtt", "connection", connectingMQTT},
	{"stomp", "connection", connectingSTOMP},
	{"openwire", "connection", connectingOpenWire},
	{"pulsar", "connection", connectingPulsar},
}

var takesNoToken = map[string]bool{"console": true, "sqs": true, "kinesis": true}

func TestEverythingLastingIsListed(t *testing.T) {
	// These two end with their work, and each of their steps is a receive, which checks the session.
	listed := []string{"QueueAdmin/Redrive", "QueueManagement/MoveMessages"}
	for _, l := range everythingLasting {
		listed = append(listed, l.listener, l.name)
	}
	needed := grpcStreams()
	for _, p := range frontend.All {
		needed = append(needed, p.Name)
	}
	for _, name := range needed {
		if !slices.Contains(listed, name) {
			t.Errorf("add %s to everythingLasting", name)
		}
	}
}

func grpcStreams() (names []string) {
	protoregistry.GlobalFiles.RangeFilesByPackage("flotilla.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				if m := service.Methods().Get(j); m.IsStreamingClient() || m.IsStreamingServer() {
					names = append(names, fmt.Sprintf("%s/%s", service.Name(), m.Name()))
				}
			}
		}
		return true
	})
	return names
}

var errDelivered = errors.New("the user got data after the end of the credential")

// checked returns errDelivered if a reply has the message that was stored after the withdrawal.
func (h *holder) checked(reply any, err error) error {
	if h.hasMessage(fmt.Sprintf("%s", reply)) {
		return errDelivered
	}
	return err
}

func (h *holder) reading(r io.Reader) (next func() error) {
	chunk := make([]byte, 4096)
	return func() error {
		n, err := r.Read(chunk)
		return h.checked(chunk[:n], err)
	}
}

// paced waits after each call that has succeeded.
func (h *holder) paced(wait time.Duration, call func() error) (next func() error) {
	return func() error {
		if err := call(); err != nil {
			return err
		}
		select {
		case <-time.After(wait):
		case <-h.ctx.Done():
		}
		return h.ctx.Err()
	}
}

// secret is for protocols that take a token in place of a password. It is empty with a certificate.
func (h *holder) secret() string { return cmp.Or(h.token, h.password) }

func (h *holder) authorization() string {
	if h.token != "" {
		return "Bearer " + h.token
	}
	return "Basic " + encoded(h.login()+":"+h.password)
}

func (h *holder) callContext() context.Context {
	if h.secret() == "" {
		return h.ctx
	}
	return metadata.AppendToOutgoingContext(h.ctx, "authorization", h.authorization())
}

func grpcStream(method string, first func(queue string) proto.Message) lasting {
	return lasting{"grpc", method, func(h *holder, listener string) func() error {
		desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: method != "Cluster/WatchMetadata"}
		stream, err := h.dialGRPC(listener, h.certificate).NewStream(h.callContext(), desc, "/flotilla.v1."+method)
		must(h.T, err)
		h.note(stream.SendMsg(first(h.own)))
		return func() error {
			var reply emptypb.Empty
			err := stream.RecvMsg(&reply)
			return h.checked(reply.ProtoReflect().GetUnknown(), err)
		}
	}}
}

func taking(h *holder, listener string) func() error {
	c := pb.NewQueuesClient(h.dialGRPC(listener, h.certificate))
	req := &pb.TakeMessagesRequest{Queue: &pb.QueueRef{Queue: h.own}, MaxMessages: 1, WaitMs: 20_000}
	return func() error { return h.checked(c.Take(h.callContext(), req)) }
}

func pullingStream(h *holder, listener string) func() error {
	c, name := pubsubpb.NewSubscriberClient(h.dialGRPC(listener, h.certificate)), "projects/p/subscriptions/"+h.own
	h.note(errorOf(c.CreateSubscription(h.callContext(), &pubsubpb.Subscription{Name: name, Topic: topics + h.own})))
	stream, err := c.StreamingPull(h.callContext())
	must(h.T, err)
	h.note(stream.Send(&pubsubpb.StreamingPullRequest{Subscription: name, StreamAckDeadlineSeconds: 60}))
	return func() error { return h.checked(stream.Recv()) }
}

// connectingKafka keeps asking, because an expired session ends at its next request.
func connectingKafka(h *holder, listener string) func() error {
	conn := h.dial(listener, h.certificate)
	mechanism, proof := "PLAIN", "\x00"+h.login()+"\x00"+h.password
	if h.token != "" {
		mechanism, proof = "OAUTHBEARER", "n,,\x01auth=Bearer "+h.token+"\x01\x01"
	}
	if h.secret() != "" {
		h.note(askKafka(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism}))
		h.note(askKafka(conn, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte(proof)}))
	}
	ask := func() error { return askKafka(conn, &kmsg.MetadataRequest{Version: 4}) }
	h.note(ask())
	return h.paced(time.Second, ask)
}

func askKafka(conn net.Conn, req kmsg.Request) error {
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 0)); err != nil {
		return err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return err
	}
	return errorOf(io.CopyN(io.Discard, conn, int64(size)))
}

func connectingAMQP(h *holder, listener string) func() error {
	var login amqp091.Authentication = &amqp091.ExternalAuth{}
	if h.secret() != "" {
		login = &amqp091.PlainAuth{Username: h.login(), Password: h.secret()}
	}
	conn, err := amqp091.Open(h.dial(listener, h.certificate),
		amqp091.Config{Vhost: "/", Locale: "en_US", SASL: []amqp091.Authentication{login}})
	must(h.T, err)
	closed := conn.NotifyClose(make(chan *amqp091.Error, 1))
	return func() error { return closing(h, closed) }
}

func closing[V any](h *holder, closed <-chan V) error {
	select {
	case reason := <-closed:
		return fmt.Errorf("closed: %v", reason)
	case <-h.ctx.Done():
		return h.ctx.Err()
	}
}

func connectingAMQP10(h *holder, listener string) func() error {
	login := amqp.SASLTypeExternal("")
	if h.secret() != "" {
		login = amqp.SASLTypePlain(h.login(), h.secret())
	}
	conn, err := amqp.NewConn(h.ctx, h.dial(listener, h.certificate), &amqp.ConnOptions{SASLType: login})
	must(h.T, err)
	h.Cleanup(func() { _ = conn.Close() })
	return func() error { return closing(h, conn.Done()) }
}

func connectingMQTT(h *holder, _ string) func() error {
	d := h.device(packet.Login{HasUser: true, User: h.login(), HasPassword: h.secret() != "", Password: h.secret()})
	return h.reading(d.conn.In)
}

func connectingSTOMP(h *holder, listener string) func() error {
	c, err := stomp.Connect(h.dial(listener, h.certificate), h.login(), h.secret(), "")
	h.note(refusal[*stomp.Refusal](h.trial, err))
	return h.reading(c.In)
}

func connectingOpenWire(h *holder, listener string) func() error {
	c, err := openwire.Connect(h.dial(listener, h.certificate), h.login(), h.secret(), h.own)
	h.note(h.openwireRefusal(err))
	return h.reading(c.Socket)
}

func connectingPulsar(h *holder, listener string) func() error {
	c := &pulsarClient{pulsar.New(h.dial(listener, h.certificate), 0), h.trial}
	login := &wire.Connect{ClientVersion: "Pulsar-Java-v4.0.0", ProtocolVersion: 21, AuthMethod: "tls"}
	if h.secret() != "" {
		login.AuthMethod, login.AuthData = "token", []byte(cmp.Or(h.token, h.login()+":"+h.password))
	}
	c.ask(login)
	return func() error {
		c.Next()
		return h.checked(c.Content, c.Err)
	}
}
