package pulsar

import (
	"context"
	"math/bits"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/record"
)

// partLedger is added to the ledger ID of all chunks but the last when the broker splits a record. Clients acknowledge
// the chunks of a message that they got only in part, and that must not acknowledge the record.
const partLedger = 1 << 56

func (t *target) entryOf(id *wire.MessageID) record.Offset {
	if id.Ledger == int64(t.Ledger)+partLedger { // clients seek to a message's first chunk
		return t.Ledger.EntryID(int64(t.Ledger), id.Entry)
	}
	return t.Ledger.EntryID(id.Ledger, id.Entry)
}

func (t *target) messageID(entry record.Offset) wire.MessageID {
	return wire.MessageID{Ledger: int64(t.Ledger), Entry: int64(entry)}
}

func (k *consumer) messageID(entry record.Offset) wire.MessageID {
	id := k.target.messageID(entry)
	id.Partition = &k.target.name.Partition
	return id
}

func (c *conn) ack(f *frame, r *wire.Ack) error {
	k := c.attached(r.ConsumerID)
	acks := make([]pulsar.Ack, 0, len(r.IDs))
	for _, id := range r.IDs {
		if k != nil && id.Ledger == int64(k.target.Ledger) && id.Entry >= 0 {
			acks = append(acks, pulsar.Ack{Entry: record.Offset(id.Entry), AckSet: id.AckSet})
		}
	}
	if transactionOf(r.TxnMost, r.TxnLeast).named {
		return c.ackInTransaction(f, r, k, acks)
	}
	if r.RequestID == nil {
		c.release(f)
		if k != nil {
			k.Ack(acks, r.Cumulative, nil)
		}
		return nil
	}
	outcome := make(chan error, 1)
	if k == nil {
		outcome <- errNoConsumer
	} else {
		k.Ack(acks, r.Cumulative, func(err error) { outcome <- err })
	}
	return request(c, f, *r.RequestID, func(ctx context.Context, r *wire.Ack) (any, error) {
		select {
		case err := <-outcome:
			return &wire.AckResponse{ConsumerID: r.ConsumerID, RequestID: *r.RequestID}, err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
}

func (c *conn) redeliver(r *wire.Redeliver) {
	k := c.attached(r.ConsumerID)
	if k == nil {
		return
	}
	var entries []record.Offset
	for i := range r.IDs {
		entries = append(entries, k.target.entryOf(&r.IDs[i]))
	}
	k.Redeliver(entries, r.Epoch)
}

func (c *conn) unsubscribe(ctx context.Context, r *wire.Unsubscribe) (any, error) {
	k := c.attached(r.ConsumerID)
	if k == nil {
		return nil, refuse(wire.MetadataError, "%v", errNoConsumer)
	}
	k.unsubscribing.Lock()
	defer k.unsubscribing.Unlock()
	if err := k.Unsubscribe(ctx, r.Force); api.CodeOf(err) == pulsar.CodeBusy {
		return nil, refuse(wire.MetadataError, "%v", err)
	} else if err != nil {
		return nil, err
	}
	k.stop(errClientClosed)
	return &wire.Success{RequestID: r.RequestID}, nil
}

// seek responds after CloseConsumer, as clients expect.
func (c *conn) seek(ctx context.Context, r *wire.Seek) (any, error) {
	k, to := c.attached(r.ConsumerID), pulsar.Position{}
	switch {
	case k == nil:
		return nil, errNoConsumer
	case r.ID != nil:
		to.Entry = k.target.entryOf(r.ID)
		if i := slices.IndexFunc(r.ID.AckSet, func(word int64) bool { return word != 0 }); i >= 0 {
			to.Index = 64*i + bits.TrailingZeros64(uint64(r.ID.AckSet[i]))
		}
	case r.PublishTime != nil:
		to.ByTime, to.TimeMs = true, *r.PublishTime
	default:
		return nil, refuse(wire.NotAllowed, "a seek needs a message ID or a publish time")
	}
	if err := k.Seek(ctx, to); err != nil {
		return nil, err
	}
	return &wire.Success{RequestID: r.RequestID}, await(ctx, k.done)
}

func (c *conn) lastID(ctx context.Context, r *wire.GetLastID) (any, error) {
	k := c.attached(r.ConsumerID)
	if k == nil {
		return nil, errNoConsumer
	}
	last, err := k.LastID(ctx)
	id := k.messageID(last.Entry)
	id.Index = new(int32(last.Index))
	return &wire.GetLastIDResponse{RequestID: r.RequestID, ID: id, MarkDelete: k.target.messageID(last.MarkDelete)}, err
}

func (c *conn) consumerStats(_ context.Context, r *wire.ConsumerStats) (any, error) {
	var s pulsar.SubscriptionStats
	if k := c.attached(r.ConsumerID); k != nil {
		s = k.Stats()
	}
	if len(s.Consumers) == 0 {
		return nil, errNoConsumer
	}
	own := s.Consumers[0]
	return &wire.ConsumerStatsResponse{RequestID: r.RequestID, Name: own.Name, Permits: max(own.Permits, 0),
		Unacked: own.Unacked, Blocked: own.Blocked, Address: own.Address, Since: own.Since.Format(time.RFC3339),
		Type: s.Type.String(), Backlog: s.Backlog, RateOut: own.Rates.Of(rate.Delivered).PerSecond,
		ThroughputOut: own.Rates.Of(rate.DeliveredBytes).PerSecond, RateExpired: s.Rates.Of(rate.Expired).PerSecond,
		RateRedeliver: own.Rates.Of(rate.Redelivered).PerSecond, AckRate: own.Rates.Of(rate.Acknowledged).PerSecond}, nil
}
