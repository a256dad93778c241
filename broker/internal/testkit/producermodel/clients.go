package producermodel

import "github.com/twmb/franz-go/pkg/kerr"

// Client is a client library. Where it has a software name in ApiVersions, it is that name.
type Client string

// The clients. The comment of each policy names the source that it follows.
const (
	Java        Client = "apache-kafka-java"
	Librdkafka  Client = "librdkafka"
	Franz       Client = "kgo"
	KafkaPython Client = "kafka-python"
	Sarama      Client = "sarama"
	Aiokafka    Client = "aiokafka"
	KafkaJS     Client = "kafkajs"
)

// Clients lists them all.
var Clients = []Client{Java, Librdkafka, Franz, KafkaPython, Sarama, Aiokafka, KafkaJS}

// New returns a producer that has just got its ID.
func New(c Client) *Producer {
	policies := map[Client]policy{Java: &java{}, Librdkafka: &librdkafka{}, Franz: &franz{}, KafkaPython: &kafkaPython{},
		Sarama: sarama{}, Aiokafka: aiokafka{}, KafkaJS: kafkaJS{}}
	return &Producer{Results: map[int]error{}, policy: policies[c]}
}

// java follows TransactionManager.canRetry and RecordAccumulator.shouldStopDrainBatchesForPartition. It resends only
// its oldest batch. It waits for the batches in flight neither before it changes the leader, nor before a new epoch.
type java struct {
	needsEpoch bool
	nextAck    int32
}

func (c *java) next(p *Producer, _ int) *batch {
	if c.needsEpoch {
		p.renumber()
		*c = java{}
	}
	b := p.waiting()
	if b != nil && b.numbered && b != p.pending[0] {
		return nil
	}
	return b
}

func (c *java) handle(p *Producer, b *batch, err error) {
	switch {
	case err == nil:
		c.nextAck = max(c.nextAck, b.sequence+1)
		p.finish(b, nil)
	case err == kerr.UnknownProducerID, err == kerr.OutOfOrderSequenceNumber && b.sequence == c.nextAck:
		c.needsEpoch = c.needsEpoch || !b.renumbered
	case err != kerr.OutOfOrderSequenceNumber && !kerr.IsRetriable(err):
		c.needsEpoch = true
		p.finish(b, err)
	}
}

// librdkafka follows rd_kafka_handle_Produce_error and rd_kafka_toppar_producer_serve. It waits for the batches in
// flight after any error, and before it changes the leader. A success also acknowledges all earlier batches.
type librdkafka struct {
	draining, needsEpoch bool
	nextAck, nextAnswer  int32
}

func (c *librdkafka) next(p *Producer, broker int) *batch {
	if len(p.flights) > 0 && (c.draining || p.flightsTo(broker) == 0) {
		return nil
	}
	c.draining = false
	if c.needsEpoch {
		p.renumber()
		*c = librdkafka{}
	}
	return p.waiting()
}

func (c *librdkafka) handle(p *Producer, b *batch, err error) {
	firstAnswer := b.retries == 0 && b.sequence == c.nextAnswer
	c.draining, c.nextAnswer = c.draining || err != nil, b.sequence+1
	switch {
	case err == nil:
		c.nextAck = b.sequence + 1
		for len(p.pending) > 0 && p.pending[0].value <= b.value {
			p.finish(p.pending[0], nil)
		}
	case err == kerr.OutOfOrderSequenceNumber && b.sequence > c.nextAck, err == kerr.UnknownProducerID && firstAnswer:
		c.needsEpoch = true
	case err == kerr.OutOfOrderSequenceNumber, err == kerr.UnknownProducerID:
		p.stop(err)
	case !kerr.IsRetriable(err):
		c.needsEpoch = true
		p.finish(b, err)
	}
}

// franz follows sink.createReq and sink.handleReqRespBatch. It pipelines only after a success on the same broker, and
// reads only the response to its oldest batch. A final refusal fails all batches, and their numbers are used again.
type franz struct {
	succeeded, needsEpoch bool
	broker                int
}

func (c *franz) next(p *Producer, broker int) *batch {
	if len(p.flights) > 0 && (!c.succeeded || c.broker != broker) {
		return nil
	}
	if c.needsEpoch {
		p.renumber()
	}
	*c = franz{succeeded: c.succeeded && c.broker == broker, broker: broker}
	return p.waiting()
}

func (c *franz) handle(p *Producer, b *batch, err error) {
	if b != p.pending[0] {
		return
	}
	c.succeeded = err == nil
	switch {
	case err == nil:
		p.finish(b, nil)
	case isSequenceError(err):
		c.needsEpoch = true
	case !kerr.IsRetriable(err):
		p.sequence = b.sequence
		p.failAll(err)
	}
}

func isSequenceError(err error) bool {
	return err == kerr.OutOfOrderSequenceNumber || err == kerr.UnknownProducerID || err == kerr.InvalidProducerEpoch
}

// kafkaPython follows Sender._dispatch_error and RecordAccumulator.reenqueue. It never waits for the batches in flight,
// and resends the last refused batch first.
type kafkaPython struct {
	refused   []*batch
	succeeded bool
}

func (c *kafkaPython) next(p *Producer, _ int) *batch {
	if len(c.refused) == 0 || p.fatal != nil {
		return p.waiting()
	}
	b := c.refused[len(c.refused)-1]
	c.refused = c.refused[:len(c.refused)-1]
	return b
}

func (c *kafkaPython) handle(p *Producer, b *batch, err error) {
	current := b.epoch == p.epoch
	switch {
	case current && err == kerr.UnknownProducerID && !c.succeeded: // it assumes that retention has removed its records
		p.sequence = 0
		c.refused = append(c.refused, b)
	case current && kerr.IsRetriable(err):
		c.refused = append(c.refused, b)
	case isSequenceError(err):
		p.epoch, p.sequence = p.epoch+1, 0
		p.finish(b, err)
	case err == nil, kerr.IsRetriable(err):
		c.succeeded = c.succeeded || err == nil
		p.finish(b, err)
	default:
		p.stop(err)
	}
}

// serial has one batch in flight at a time.
type serial struct{}

func (serial) next(p *Producer, _ int) *batch {
	if len(p.flights) > 0 {
		return nil
	}
	return p.waiting()
}

// sarama follows brokerProducer.handleSuccess. It retries three times, and begins a new epoch after a failure.
type sarama struct{ serial }

func (sarama) handle(p *Producer, b *batch, err error) {
	if kerr.IsRetriable(err) && b.retries < 3 {
		return
	}
	p.finish(b, err)
	if err != nil {
		p.renumber()
	}
}

// aiokafka follows producer/sender.py. A failed batch leaves a gap in its sequence.
type aiokafka struct{ serial }

func (aiokafka) handle(p *Producer, b *batch, err error) {
	if !kerr.IsRetriable(err) {
		p.finish(b, err)
	}
}

// kafkaJS follows sendMessages.js, for an application that awaits each send. A failed batch's number is used again.
type kafkaJS struct{ serial }

func (kafkaJS) handle(p *Producer, b *batch, err error) {
	if kerr.IsRetriable(err) && b.retries < 5 {
		return
	}
	p.finish(b, err)
	if err != nil {
		p.sequence = b.sequence
	}
}
