package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

var beforePurgeIDs = release(feature.Range{Oldest: feature.Oldest, Newest: feature.PurgeID - 1})

// leftAfterPurge checks that a purge has succeeded, and how many messages it has left.
func leftAfterPurge(c *brokertest.Cluster, q *client.Queue, want int64, err error) {
	c.T.Helper()
	counts, countErr := q.Count(c.T.Context())
	if err = errors.Join(err, countErr); err != nil || counts.Ready != want {
		c.T.Fatalf("%d messages are left, want %d: %v", counts.Ready, want, err)
	}
}

func TestRepeatedPurgeSparesLaterMessages(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs", 2, 1, "queue", "true")
	fill := func(partitions int32) {
		for p := range partitions {
			c.Produce("jobs", p, "message")
		}
	}
	cl, again := lossyClient(t, c, pb.Queues_Purge_FullMethodName)
	ctx, q := t.Context(), cl.Queue("jobs")
	fill(2)
	leftAfterPurge(c, q, 0, q.Purge(ctx)) // the first answer is lost
	fill(2)
	again()
	leftAfterPurge(c, q, 2, nil)

	leftAfterPurge(c, q, 0, q.PurgeWithID(ctx, "nightly"))
	if _, err := cl.Admin().CreatePartitions(ctx, "jobs", 3); err != nil {
		t.Fatal(err)
	}
	fill(3)
	for _, stop := range []func(){func() { c.Crash(1) }, func() { c.Stop(1) }} {
		stop()
		c.Restart(1)
		leftAfterPurge(c, q, 3, q.PurgeWithID(ctx, "nightly"))
	}
	audit := cl.Subscription("jobs", "audit")
	leftAfterPurge(c, audit, 0, audit.PurgeWithID(ctx, "nightly"))

	longest := strings.Repeat("x", api.MaxPurgeID)
	for _, id := range []string{"", longest + "x"} {
		if err := q.PurgeWithID(ctx, id); !errors.Is(err, client.CodeInvalidRequest) {
			t.Errorf("an ID of %d bytes: %v", len(id), err)
		}
	}
	leftAfterPurge(c, q, 3, nil)
	leftAfterPurge(c, q, 0, q.PurgeWithID(ctx, longest))
}

func TestPurgeIDNeedsItsLevel(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: beforePurgeIDs})
	c.CreateTopic("jobs", 1, 1, "queue", "true")
	c.Produce("jobs", 0, "message")
	cl, _ := lossyClient(t, c, "")
	ctx, q := t.Context(), cl.Queue("jobs")
	if err := q.PurgeWithID(ctx, "id"); !errors.Is(err, client.CodePolicyViolation) {
		t.Errorf("the client: %v", err)
	}
	err := c.Broker(1).PurgeQueue(api.WithPurgeID(ctx, "id"), api.QueueRef{Queue: "jobs"})
	if api.CodeOf(err) != api.CodePolicyViolation {
		t.Errorf("the broker: %v", err)
	}
	leftAfterPurge(c, q, 1, nil)
	leftAfterPurge(c, q, 0, q.Purge(ctx))
}

// sdkRetry marks all requests as attempts of one call, as AWS's SDKs do.
type sdkRetry struct{}

func (sdkRetry) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Amz-Sdk-Invocation-Id", "7c1f6f0e-5d2b-4c53-9a55-0d6f3c1b8e21")
	return http.DefaultTransport.RoundTrip(r)
}

func TestSQSRepeatedPurge(t *testing.T) {
	t.Parallel()
	for level, left := range map[feature.Level]int64{feature.PurgeID - 1: 0, feature.PurgeID: 1} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
				withSQS(cfg)
				cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: level}
			}})
			cl, _ := lossyClient(t, c, "")
			sqs := &sqsClient{t: t, url: "http://" + c.Broker(1).SQSAddr(), http: &http.Client{Transport: sdkRetry{}}}
			url := sqs.must(t.Context(), "CreateQueue", object{"QueueName": "jobs"})["QueueUrl"]
			for _, want := range []int64{0, left} {
				c.Produce("jobs", 0, "message")
				sqs.must(t.Context(), "PurgeQueue", object{"QueueUrl": url})
				leftAfterPurge(c, cl.Queue("jobs"), want, nil)
			}
		})
	}
}
