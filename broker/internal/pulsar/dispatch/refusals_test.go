package dispatch

import (
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/record"
)

// newGapped returns a Shared consumer with so many gaps, and the log of its broker.
func newGapped(t *testing.T, gaps record.Offset) (*consumer, *strings.Builder) {
	log := new(strings.Builder)
	cfg := route.Config{Refusals: new(pool.Refusals), Logger: hclog.New(&hclog.LoggerOptions{Output: log})}
	l := &leader{service: &Service{route: &route.Router{Config: cfg}}, machine: cursor.NewMachine(),
		tp: api.TopicPartition{Topic: "orders"}}
	c := newReader(t, l, gaps)
	c.sub.kind = pulsar.Shared
	return c, log
}

// ackOpen acknowledges a message that the consumer has got.
func ackOpen(c *consumer, o record.Offset, done func(error)) {
	c.sub.track(&item{Range: cursor.Range{From: o, To: o + 1}})
	c.Ack([]pulsar.Ack{{Entry: o}}, false, done)
}

func TestLimitOnGapsIsReported(t *testing.T) {
	c, log := newGapped(t, 999_999)
	refusals := c.sub.leader.service.route.Refusals
	ackOpen(c, 3_000_000, nil)
	if len(c.sub.acked) != 1_000_000 || log.Len() > 0 || len(refusals.Warnings(1)) > 0 {
		t.Fatalf("within the limit, %d ranges are kept, and the log has %q", len(c.sub.acked), log)
	}
	var receipt error
	ackOpen(c, 3_000_002, nil)
	ackOpen(c, 3_000_004, func(err error) { receipt = err })
	if !errors.Is(receipt, errTooManyRanges) {
		t.Errorf("the receipt has %v", receipt)
	}
	if lines := log.String(); strings.Count(lines, "WARN") != 1 || !strings.Contains(lines, "orders") {
		t.Errorf("the log has %q", lines)
	}
	if status := refusals.Warnings(1); len(status) != 1 || !strings.Contains(status[0], `"reader" of orders/0`) {
		t.Errorf("the status has %q", status)
	}
}

func TestOtherFailuresAreLoggedUnlessTheClientIsTold(t *testing.T) {
	c, log := newGapped(t, 0)
	c.Ack([]pulsar.Ack{{Entry: 1}}, true, func(error) {})
	if log.Len() > 0 {
		t.Errorf("with a receipt, the log has %q", log)
	}
	c.Ack([]pulsar.Ack{{Entry: 1}}, true, nil)
	if !strings.Contains(log.String(), "takes no cumulative acknowledgements") {
		t.Errorf("without a receipt, the log has %q", log)
	}

	c, log = newGapped(t, 0)
	c.Close()
	c.Ack([]pulsar.Ack{{Entry: 1}}, false, nil)
	if log.Len() > 0 {
		t.Errorf("for a closed consumer, the log has %q", log)
	}
}
