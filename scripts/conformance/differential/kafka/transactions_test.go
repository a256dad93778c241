package kafka

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// producer is an idempotent or transactional producer.
type producer struct {
	id              int64
	epoch           int16
	transactionalID *string
	old             bool // whether it uses the transaction protocol from before KIP-890
	sequences       map[sequenceKey]int32
}

type sequenceKey struct {
	topic     [16]byte
	partition int32
}

// versionOf returns the version that selects the producer's transaction protocol, or 0 for the latest.
func (p *producer) versionOf(req kmsg.Request) int16 {
	if !p.old {
		return 0
	}
	return map[kmsg.Key]int16{kmsg.Produce: 11, kmsg.EndTxn: 4, kmsg.TxnOffsetCommit: 4}[kmsg.Key(req.Key())]
}

// epochOf returns the producer's epoch plus the option epoch.
func (s *session) epochOf(p *producer) int16 { return max(p.epoch+int16(s.step.Int("epoch", 0)), 0) }

// adopt continues with the ID and the epoch that a response has.
func (s *session) adopt(p *producer, id int64, epoch int16) {
	if id < 0 || id == p.id && epoch == p.epoch {
		return
	}
	if s.aliases[id] == "" {
		s.aliases[id] = s.step.Arg(0)
		if p.id >= 0 {
			s.aliases[id] = s.aliases[p.id] + "'"
		}
	}
	p.id, p.epoch, p.sequences = id, epoch, map[sequenceKey]int32{}
}

// stepProducer returns the producer that the first argument names, its transactional ID, and the route to its
// coordinator. A producer without init has an ID that the server does not know.
func (s *session) stepProducer() (*producer, string, route) {
	p := s.producers[s.step.Arg(0)]
	if p == nil || p.transactionalID == nil {
		p = &producer{id: 1 << 40, transactionalID: new(s.name("unknown"))}
	}
	return p, *p.transactionalID, s.coordinator(transactionCoordinator, *p.transactionalID)
}

// init PRODUCER [TRANSACTIONAL-ID] [old=true] [resume=true [epoch=N]]. To resume is to pass the present ID and epoch.
func (s *session) initProducer() []string {
	name, req, to := s.step.Arg(0), kmsg.NewPtrInitProducerIDRequest(), route(s.anyBroker)
	p := s.producers[name]
	if p != nil && s.step.Bool("resume") {
		req.ProducerID, req.ProducerEpoch = p.id, s.epochOf(p)
	} else {
		p = &producer{id: -1, old: s.step.Bool("old")}
		if id := s.step.Arg(1); id != "" {
			p.transactionalID = new(s.name(id))
		}
	}
	if p.transactionalID != nil {
		to = s.coordinator(transactionCoordinator, *p.transactionalID)
	}
	req.TransactionalID, req.TransactionTimeoutMillis = p.transactionalID, longTimeout
	resp, failure := call[*kmsg.InitProducerIDResponse](s, name, to, req)
	if failure == nil && resp.ErrorCode == 0 {
		s.producers[name] = p
		s.adopt(p, resp.ProducerID, resp.ProducerEpoch)
	}
	return s.answer(resp, failure)
}

// add PRODUCER TOPIC/PARTITION... [epoch=N]
func (s *session) addPartitions() []string {
	p, id, to := s.stepProducer()
	req := &kmsg.AddPartitionsToTxnRequest{Version: 3, TransactionalID: id, ProducerID: p.id, ProducerEpoch: s.epochOf(p)}
	for _, word := range s.argsFrom(1) {
		topic, partition := s.partition(word)
		req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: topic, Partitions: []int32{partition}})
	}
	return s.answer(call[kmsg.Response](s, s.step.Arg(0), to, req))
}

// add-group PRODUCER GROUP [epoch=N]
func (s *session) addGroup() []string {
	p, id, to := s.stepProducer()
	group, _ := s.group(s.step.Arg(1))
	s.probe(group)
	return s.answer(call[kmsg.Response](s, s.step.Arg(0), to,
		&kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: p.id, ProducerEpoch: s.epochOf(p), Group: group}))
}

// txn-commit PRODUCER GROUP TOPIC/PARTITION@OFFSET... [epoch=N] [as=MEMBER [generation=N]] [metadata=TEXT]
func (s *session) commitInTransaction() []string {
	p, id, _ := s.stepProducer()
	group, to := s.group(s.step.Arg(1))
	m := s.member(group, s.step.Option("as"))
	req := &kmsg.TxnOffsetCommitRequest{TransactionalID: id, ProducerID: p.id, ProducerEpoch: s.epochOf(p), Group: group,
		MemberID: m.id, InstanceID: m.instance, Generation: s.generationOf(m)}
	req.Version = p.versionOf(req)
	for _, word := range s.argsFrom(2) {
		topic, partition, offset := s.position(word)
		req.Topics = append(req.Topics, kmsg.TxnOffsetCommitRequestTopic{Topic: topic, TopicID: s.topicID(topic),
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{
				Partition: partition, Offset: offset, LeaderEpoch: -1, Metadata: s.commitMetadata(),
			}}})
	}
	return s.answer(call[kmsg.Response](s, s.step.Arg(0), to, req))
}

// end PRODUCER commit|abort [epoch=N]. The step waits until the markers are written.
func (s *session) endTransaction() []string {
	p, id, to := s.stepProducer()
	req := &kmsg.EndTxnRequest{TransactionalID: id, ProducerID: p.id, ProducerEpoch: s.epochOf(p),
		Commit: s.step.Arg(1) == "commit"}
	req.Version = p.versionOf(req)
	resp, failure := call[*kmsg.EndTxnResponse](s, s.step.Arg(0), to, req)
	if failure != nil && !s.step.Bool("exact") { // a client retries; see the kept difference stale-end
		resp, failure = call[*kmsg.EndTxnResponse](s, s.step.Arg(0), to, req)
	}
	if resp.ErrorCode == 0 {
		s.adopt(p, resp.ProducerID, resp.ProducerEpoch)
	}
	s.await(func() bool {
		described := ask[*kmsg.DescribeTransactionsResponse](s, to,
			&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}})
		return !strings.HasPrefix(first(described.TransactionStates).State, "Prepare")
	})
	return s.answer(resp, failure)
}

// transaction TRANSACTIONAL-ID [await=true]
func (s *session) describeTransaction() []string {
	id := s.name(s.step.Arg(0))
	describe := func() []string {
		return s.request(s.coordinator(transactionCoordinator, id),
			&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}})
	}
	if s.step.Bool("await") {
		return s.step.Settle(describe)
	}
	return describe()
}

// transactions [by=PRODUCER] [regex=PATTERN]. The answer has the scenario's transactions from all brokers.
func (s *session) listTransactions() []string {
	all := kmsg.NewPtrListTransactionsResponse()
	for _, addr := range s.brokers {
		req := kmsg.NewPtrListTransactionsRequest()
		req.TransactionalIDPattern = s.regex()
		if p := s.producers[s.step.Option("by")]; p != nil {
			req.ProducerIDFilters = []int64{p.id}
		}
		resp, failure := call[*kmsg.ListTransactionsResponse](s, "", at(addr), req)
		if failure != nil || resp.ErrorCode != 0 {
			return s.answer(resp, failure)
		}
		all.TransactionStates = append(all.TransactionStates, resp.TransactionStates...)
		all.UnknownStateFilters = resp.UnknownStateFilters
	}
	all.TransactionStates = slices.DeleteFunc(all.TransactionStates,
		func(t kmsg.ListTransactionsResponseTransactionState) bool {
			return !strings.HasPrefix(t.TransactionalID, s.prefix)
		})
	return s.render(all)
}
