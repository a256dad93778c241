package matrix

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/apache/pulsar-client-go/pulsar"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/eclipse/paho.mqtt.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/client"
)

// sqsError returns the SDK's error for a status, or for a closed connection if the status is 0.
func sqsError(t *testing.T, status int) error {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if status == 0 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(status)
	}))
	defer server.Close()
	c := sqs.New(sqs.Options{Region: awsRegion, BaseEndpoint: &server.URL, HTTPClient: server.Client(),
		Credentials: aws.AnonymousCredentials{}, Retryer: aws.NopRetryer{}})
	_, err := c.ListQueues(t.Context(), nil)
	return err
}

func TestOnlyRetriableErrorsAreRetried(t *testing.T) {
	shard := func(err error) error { return &kadm.ShardErrors{Errs: []kadm.ShardError{{Err: err}}} }
	closed := func(c amqp10.ErrCond) error { return &amqp10.ConnError{RemoteErr: &amqp10.Error{Condition: c}} }
	registry := func(code int) error {
		return &sr.ResponseError{StatusCode: code / 100, Raw: fmt.Appendf(nil, `{"error_code":%d}`, code)}
	}
	for _, pair := range []struct{ retried, final error }{
		{&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, errors.New("an unknown error")},
		{errors.Join(io.EOF, net.ErrClosed), errors.Join(io.EOF, expect("value", 1, 2))},
		{errors.New("ServiceNotReady"), expect("value", "ServiceNotReady", "")},
		{kerr.NotLeaderForPartition, kerr.OutOfOrderSequenceNumber},
		{shard(kerr.NotCoordinator), shard(kerr.GroupAuthorizationFailed)},
		{&client.Error{Code: client.CodeNotLeader, Retriable: true}, &client.Error{Code: client.CodeInternal}},
		{&statusError{status: 503}, &statusError{status: 404}},
		{&statusError{status: 409, body: "LOCK_LOST"}, &statusError{status: 500}},
		{registry(50002), registry(40402)},
		{sqsError(t, 503), sqsError(t, 400)},
		{sqsError(t, 0), sqsError(t, 403)},
		{status.Error(codes.Unavailable, ""), status.Error(codes.NotFound, "")},
		{&amqp.Error{Server: true, Code: amqp.ConnectionForced}, &amqp.Error{Server: true, Code: amqp.NotFound}},
		{amqp.ErrClosed, amqp.ErrUnexpectedFrame},
		{closed(amqp10.ErrCondConnectionForced), closed(amqp10.ErrCondUnauthorizedAccess)},
		{errors.New("javax.jms.TransactionRolledBackException"), errors.New("javax.jms.InvalidDestinationException")},
		{packets.ErrorRefusedServerUnavailable, packets.ErrorRefusedNotAuthorised},
		{pulsar.ErrSendTimeout, pulsar.ErrTopicNotfound},
	} {
		for i, first := range []error{pair.final, pair.retried} {
			synctest.Test(t, func(t *testing.T) {
				var log retryLog
				next := fmt.Errorf("sending: %w", first)
				err := eventually(log.step(t.Context(), "step"), func(context.Context) error {
					err := next
					next = nil
					return err
				})
				var printed strings.Builder
				log.print(&printed)
				if (err == nil) != (i == 1) || strings.Count(printed.String(), "1 x step: sending") != i {
					t.Errorf("%v: got %v, want %d retries:\n%s", first, err, i, &printed)
				}
			})
		}
	}
}

// scriptedBacklog delivers the messages with these numbers to its first consumer, and all messages to a later one.
func scriptedBacklog(numbers []int) *backlog {
	var b *backlog
	sender := func(*session) (sendFunc, error) { return func(context.Context, string) error { return nil }, nil }
	b = newBacklog(sender, func(*session) (receiveFunc, error) {
		deliveries := make(chan string, len(numbers))
		for _, n := range numbers {
			deliveries <- b.body(n)
		}
		numbers = []int{0, 1, 2, 3}
		return func(ctx context.Context) ([]string, error) {
			body, err := next(ctx, deliveries)
			return strings.Fields(body), err
		}, nil
	})
	return b
}

func TestWrongDeliveriesAreNotRetried(t *testing.T) {
	for name, c := range map[string]struct {
		order      order
		deliveries []int
		want       string
		after      time.Duration
	}{
		"in order":             {logOrder, []int{0, 1, 2}, "<nil>", 0},
		"in a permitted order": {anyOrder, []int{2, 0, 1}, "<nil>", 0},
		"overtaken":            {queueOrder, []int{1, 0, 2}, "has overtaken", 0},
		"skipped":              {logOrder, []int{0, 2}, undelivered, 0},
		"unknown":              {anyOrder, []int{9}, "should not have", 0},
		"missing":              {anyOrder, []int{0, 2}, undelivered, *giveUpAfter},
		"silent":               {logOrder, nil, silence, *giveUpAfter},
	} {
		synctest.Test(t, func(t *testing.T) {
			st := &state{backlog: scriptedBacklog(c.deliveries).in(c.order)}
			tr := &trial{site: &site{t: t}, states: []*state{st}, failures: map[string]error{}}
			began := time.Now()
			tr.refill(endpoint{})
			tr.verify(endpoint{})
			got := fmt.Sprint(tr.failures[st.String()])
			if took := time.Since(began); !strings.Contains(got, c.want) || took != c.after {
				t.Errorf("%s: got %s after %v, want %s after %v", name, got, took, c.want, c.after)
			}
		})
	}
}
