package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

// interceptedRedrive redrives "dead" with a client that opens its Redrive streams through intercept.
func interceptedRedrive(
	t *testing.T, c *brokertest.Cluster, intercept func(open func(method string) grpc.ClientStream) grpc.ClientStream,
) (int, error) {
	t.Helper()
	cl, err := client.New([]string{c.Broker(1).GRPCAddr()}, client.WithDialOptions(grpc.WithChainStreamInterceptor(
		func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer,
			opts ...grpc.CallOption,
		) (stream grpc.ClientStream, err error) {
			if method != pb.QueueAdmin_Redrive_FullMethodName {
				return open(ctx, desc, cc, method, opts...)
			}
			stream = intercept(func(method string) grpc.ClientStream {
				stream, err = open(ctx, desc, cc, method, opts...)
				return stream
			})
			return stream, err
		})))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Close() }()
	return cl.Queue("dead").Redrive(t.Context())
}

// TestRedrivesAgree checks that every way to redrive restores the same messages in the same order, without their due
// time. One message fits its queue only when it is compressed.
func TestRedrivesAgree(t *testing.T) {
	t.Parallel()
	const total = 20
	for name, redrive := range map[string]func(*testing.T, *brokertest.Cluster){
		"client": func(t *testing.T, c *brokertest.Cluster) {
			if n, err := newClient(t, c).Queue("dead").Redrive(t.Context()); n != total || err != nil {
				t.Errorf("moved %d: %v", n, err)
			}
		},
		"client of an older broker": func(t *testing.T, c *brokertest.Cluster) {
			unknown := func(open func(string) grpc.ClientStream) grpc.ClientStream { return open("/flotilla.v1.None/Redrive") }
			if n, err := interceptedRedrive(t, c, unknown); n != total || err != nil {
				t.Errorf("moved %d: %v", n, err)
			}
		},
		"console": func(t *testing.T, c *brokertest.Cluster) {
			code, page := browse(c, 1, nil).ask(http.MethodPost, "/do", url.Values{"action": {"redrive"}, "queue": {"dead"}})
			if code >= http.StatusBadRequest {
				t.Errorf("status %d: %s", code, page)
			}
		},
		"SQS": func(t *testing.T, c *brokertest.Cluster) {
			sqs := &sqsClient{t: t, url: "http://" + c.Broker(1).SQSAddr(), http: http.DefaultClient}
			source := object{"SourceArn": "arn:aws:sqs:us-east-1:000000000000:dead"}
			sqs.must(t.Context(), "StartMessageMoveTask", source)
			c.Eventually("the task completes", func() error {
				task := sqs.must(t.Context(), "ListMessageMoveTasks", source)["Results"].([]any)[0].(object)
				if task["Status"] != "COMPLETED" || task["ApproximateNumberOfMessagesMoved"] != float64(total) {
					return fmt.Errorf("%v", task)
				}
				return nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := withDeadLetters(t)
			ctx, cancel := c.Context()
			defer cancel()
			cl := newClient(t, c)
			jobs, own := cl.Queue("jobs"), record.HeaderField{Key: "trace", Value: []byte("abc")}
			var sent []*client.Record
			for i := range total {
				sent = append(sent, &client.Record{Key: fmt.Append(nil, "key", i), Value: fmt.Append(nil, "job", i),
					Headers: []client.Header{client.Due(time.Now().Add(-time.Hour)), client.Header(own)}})
			}
			sent[3].Value = make([]byte, 20_000)
			err := errors.Join(jobs.Send(ctx, sent...), jobs.Alter(ctx, map[string]string{"max.message.bytes": "4096"}))
			if err != nil {
				t.Fatal(err)
			}
			for range total {
				settle(t, c, 1, receive(t, c, 1, 1, brokertest.Patience, time.Hour), api.Settlement{Verb: api.SettleReject})
			}
			if c.ReadAll("dead", 0)[0].Headers[0].Key != record.DueHeader {
				t.Fatal("the dead letter has no due time to remove")
			}

			redrive(t, c)

			got := c.ReadAll("jobs", 0)[total:]
			if left, err := cl.Queue("dead").Browse(ctx, total); len(got) != total || len(left) > 0 || err != nil {
				t.Fatalf("%d were moved, %d remain: %v", len(got), len(left), err)
			}
			for i, r := range got {
				if string(r.Key) != string(sent[i].Key) || string(r.Value) != string(sent[i].Value) ||
					len(r.Headers) != 1 || r.Headers[0].Key != own.Key || string(r.Headers[0].Value) != string(own.Value) {
					t.Errorf("message %d: key %q, value %.20q, headers %q", i, r.Key, r.Value, r.Headers)
				}
			}
		})
	}
}

// brokenAtEnd is a stream that ends with a lost connection.
type brokenAtEnd struct{ grpc.ClientStream }

func (s brokenAtEnd) RecvMsg(m any) error {
	if s.ClientStream.RecvMsg(m) != nil {
		return status.Error(codes.Unavailable, "connection lost")
	}
	return nil
}

// TestRedriveResumes checks that a resumed redrive moves the rest, but not the letters that have arrived meanwhile.
func TestRedriveResumes(t *testing.T) {
	t.Parallel()
	c, _, held := withBoomerangs(t)
	streams := 0
	n, err := interceptedRedrive(t, c, func(open func(string) grpc.ClientStream) grpc.ClientStream {
		if streams++; streams == 1 {
			return brokenAtEnd{open(pb.QueueAdmin_Redrive_FullMethodName)}
		}
		if err := held.Release(t.Context(), 0); err != nil {
			t.Error(err)
		}
		return open(pb.QueueAdmin_Redrive_FullMethodName)
	})
	if n != 3 || streams != 2 || err != nil {
		t.Errorf("moved %d in %d streams: %v", n, streams, err)
	}
}

// TestRedriveChecksACLs checks that the broker moves messages with the caller's permissions.
func TestRedriveChecksACLs(t *testing.T) {
	t.Parallel()
	s, ctx := startSecuredBroker(t), t.Context()
	s.CreateTopic("payments", 1, 1, "queue", "true")
	_, err := s.Broker(1).SendMessages(ctx, "orders",
		[]api.Message{{Headers: []record.HeaderField{{Key: client.DeadLetterQueue, Value: []byte("payments")}}}})
	s.must(err)
	admin := pb.NewQueueAdminClient(s.dial(s.Broker(1).GRPCAddr(), adaPassword))
	wantDenied := func(topic string) {
		stream, err := admin.Redrive(ctx,
			&pb.RedriveRequest{Queue: &pb.QueueRef{Queue: "orders"}, AllowedTopics: []string{"payments"}})
		for err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), topic) {
			t.Errorf("without permissions on %s: %v", topic, err)
		}
	}
	wantDenied("orders")
	s.must(errors.Join(s.Broker(1).CreateACLs(ctx, []api.ACL{{Type: api.ResourceTopic, Name: "orders",
		Pattern: api.PatternLiteral, Principal: "User:ada", Host: "*", Operation: api.OpRead, Permission: api.Allow}})...))
	wantDenied("payments")
	s.wantFirstDelivery(api.QueueRef{Queue: "orders"})
}

// TestRedriveSurvivesShutdown stops the leader of the dead-letter queue during a redrive.
func TestRedriveSurvivesShutdown(t *testing.T) {
	t.Parallel()
	const total = 400
	c := brokertest.Start(t, brokertest.Options{Brokers: 3})
	c.CreateTopic("dead", 1, 3, "queue", "true")
	c.CreateTopic("jobs", 1, 3, "queue", "true", "queue.dead.letter.topic", "dead")
	dead := newClient(t, c).Queue("dead")
	var letters []*client.Record
	for i := range total {
		letters = append(letters, &client.Record{Value: fmt.Append(nil, i),
			Headers: []client.Header{{Key: client.DeadLetterQueue, Value: []byte("jobs")}}})
	}
	if err := dead.Send(t.Context(), letters...); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		_, err := dead.Redrive(t.Context())
		done <- err
	}()
	receive(t, c, 1, 1, brokertest.Patience, time.Hour) // the redrive has begun
	c.Stop(c.Leader("dead", 0))
	// A receive that the shutdown interrupts can leave messages locked.
	if err := <-done; err != nil && !strings.Contains(err.Error(), "some messages remain") {
		t.Fatal(err)
	}
	left, err := dead.Browse(t.Context(), total)
	moved, found := c.ReadAll("jobs", 0), map[string]bool{}
	for _, r := range moved {
		found[string(r.Value)] = true
	}
	for _, m := range left {
		found[string(m.Value)] = true
	}
	if err != nil || len(found) != total || len(left) > 32 || len(moved) > total+32 {
		t.Errorf("%d moved, %d left, %d of %d distinct: %v", len(moved), len(left), len(found), total, err)
	}
}
