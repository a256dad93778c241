// Package producermodel has models of how Kafka clients number and resend the batches of an idempotent producer.
//
// A model covers one partition, without timeouts. Each batch has one record, whose value is its position in the order
// of sending. The caller is the network and the clock: it decides when a batch is sent, and when its response arrives.
package producermodel

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// inFlightMax is the number of requests that a connection of an idempotent producer may have in flight.
const inFlightMax = 5

// Attempt is a batch as it was sent once.
type Attempt struct {
	Value    int
	Epoch    int16
	Sequence int32

	broker int
	batch  *batch
}

type batch struct {
	value    int
	epoch    int16
	sequence int32
	retries  int
	// renumbered says that the batch has got new numbers since it was last sent.
	numbered, renumbered, inFlight bool
}

// policy is what the clients do differently.
type policy interface {
	// next returns the batch to send to a broker now, or nil.
	next(p *Producer, broker int) *batch
	// handle is told of each response to a pending batch. Unless it finishes the batch, that waits for a retry.
	handle(p *Producer, b *batch, err error)
}

// Producer is a running client. It is not safe for concurrent use.
type Producer struct {
	// Results has the outcome of each finished send, by its value.
	Results map[int]error

	policy   policy
	sent     int
	pending  []*batch // in the order of their values
	flights  []int    // the broker of each request in flight
	epoch    int16
	sequence int32 // of the next new batch
	fatal    error
}

// Send is the application's call. It returns the value of the record.
func (p *Producer) Send() int {
	p.pending = append(p.pending, &batch{value: p.sent})
	p.sent++
	if p.fatal != nil {
		p.failAll(p.fatal)
	}
	return p.sent - 1
}

// Pending is the number of sends without a result.
func (p *Producer) Pending() int { return len(p.pending) }

// Next returns the request that the client sends now, given the broker that it takes for the leader.
func (p *Producer) Next(broker int) (a Attempt, ok bool) {
	if p.flightsTo(broker) == inFlightMax {
		return a, false
	}
	b := p.policy.next(p, broker)
	if b == nil {
		return a, false
	}
	if !b.numbered {
		p.number(b)
	}
	b.inFlight, b.renumbered = true, false
	p.flights = append(p.flights, broker)
	return Attempt{Value: b.value, Epoch: b.epoch, Sequence: b.sequence, broker: broker, batch: b}, true
}

// Handle takes the response to an attempt: nil or an error of kerr. A lost connection is kerr.NetworkException.
func (p *Producer) Handle(a Attempt, err error) {
	i := slices.Index(p.flights, a.broker)
	p.flights = slices.Delete(p.flights, i, i+1)
	a.batch.inFlight = false
	if err == kerr.DuplicateSequenceNumber {
		err = nil
	}
	if slices.Contains(p.pending, a.batch) {
		p.policy.handle(p, a.batch, err)
		a.batch.retries++
	}
}

// Check verifies a partition's log: it has each record once and in order, and every acknowledged one from a value on.
// All sends must have finished. They may have failed only because of a record that is too large, with which some
// clients fail others too.
func (p *Producer) Check(log []int, from int) error {
	for i := 1; i < len(log); i++ {
		if log[i] <= log[i-1] {
			return fmt.Errorf("record %d is stored behind record %d", log[i], log[i-1])
		}
	}
	if p.fatal != nil {
		return fmt.Errorf("the producer has stopped: %w", p.fatal)
	}
	for value := range p.sent {
		switch err, finished := p.Results[value]; {
		case !finished:
			return fmt.Errorf("the send of record %d does not end", value)
		case err != nil && err != kerr.MessageTooLarge:
			return fmt.Errorf("the send of record %d has failed: %w", value, err)
		case err == nil && value >= from && !slices.Contains(log, value):
			return fmt.Errorf("record %d is acknowledged, and not stored", value)
		}
	}
	return nil
}

func (p *Producer) flightsTo(broker int) (n int) {
	for _, to := range p.flights {
		if to == broker {
			n++
		}
	}
	return n
}

// waiting returns the oldest batch that is not in flight, or nil.
func (p *Producer) waiting() *batch {
	for _, b := range p.pending {
		if !b.inFlight {
			return b
		}
	}
	return nil
}

func (p *Producer) number(b *batch) {
	b.numbered, b.epoch, b.sequence = true, p.epoch, p.sequence
	p.sequence++
}

// renumber begins a new epoch for all pending batches.
func (p *Producer) renumber() {
	p.epoch, p.sequence = p.epoch+1, 0
	for _, b := range p.pending {
		if b.numbered {
			p.number(b)
			b.renumbered = true
		}
	}
}

func (p *Producer) finish(b *batch, err error) {
	p.Results[b.value] = err
	p.pending = slices.DeleteFunc(p.pending, func(other *batch) bool { return other == b })
}

func (p *Producer) failAll(err error) {
	for len(p.pending) > 0 {
		p.finish(p.pending[0], err)
	}
}

// stop fails all present and later sends.
func (p *Producer) stop(err error) {
	p.fatal = err
	p.failAll(err)
}
