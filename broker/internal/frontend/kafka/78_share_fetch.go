package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// ShareFetch, versions 1 to 2 (KIP-932). Version 0 was never released. v2: renewed locks (KIP-1222), and a strict limit
// of records (KIP-1206), which holds here in any case.

// shareReply is an answer whose records take memory of Server.responses until it is sent.
type shareReply struct {
	*kmsg.ShareFetchResponse
	held holding
	conn net.Conn
	// sent is set under a memory limit, where the records count in the server's Deliveries instead.
	sent func()
}

// release implements holder.
func (r *shareReply) release() {
	if r.sent != nil {
		r.sent()
		r.sent = nil
	}
	if r.held.bytes > 0 {
		r.held.from.Release(r.held.bytes)
		r.held.bytes = 0
	}
}

func (s *service) shareFetch(ctx context.Context, r *request, req *kmsg.ShareFetchRequest) reply {
	out := &shareReply{ShareFetchResponse: req.ResponseKind().(*kmsg.ShareFetchResponse), conn: r.conn.nc}
	if err := checkShareFetch(req); err != nil {
		out.ErrorCode, out.ErrorMessage = errInvalidRequest, messageOf(err)
		return out
	}
	session, code := s.shareSession(r, req.GroupID, req.MemberID, req.ShareSessionEpoch)
	if out.ErrorCode = code; code != errNone {
		return out
	}
	a := s.newShareAnswer(r, session)
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			part := sharePart{t.TopicID, p.Partition}
			if req.ShareSessionEpoch != shareEpochEnd {
				session.parts[part] = struct{}{}
			}
			acks := make([]shareAck, len(p.AcknowledgementBatches))
			for k, b := range p.AcknowledgementBatches {
				acks[k] = shareAck{b.FirstOffset, b.LastOffset, b.AcknowledgeTypes}
			}
			if len(acks) > 0 {
				a.say(part, acks)
			}
		}
	}
	if len(session.parts) > sharePartsMax {
		session.parts = map[sharePart]struct{}{}
		out.ErrorCode, out.ErrorMessage = errShareSessionLimit,
			text(fmt.Sprintf("a share session is limited to %d partitions", sharePartsMax))
		return out
	}
	if err := session.charge(ctx); err != nil {
		session.parts = map[sharePart]struct{}{}
		out.ErrorCode, out.ErrorMessage = errShareSessionLimit, text("the memory for share sessions is used up")
		return out
	}
	a.acknowledge(req.IsRenewAck)
	for i := range req.ForgottenTopicsData {
		for _, p := range req.ForgottenTopicsData[i].Partitions {
			delete(session.parts, sharePart{req.ForgottenTopicsData[i].TopicID, p})
		}
	}
	if req.ShareSessionEpoch == shareEpochEnd {
		a.end()
	} else if err := a.fetch(ctx, req, out); err != nil {
		out.ErrorCode, out.ErrorMessage = codeOf(err, data), messageOf(err)
	}
	a.fill(out.ShareFetchResponse)
	return out
}

// checkShareFetch refuses a request before it changes a session.
func checkShareFetch(req *kmsg.ShareFetchRequest) error {
	if req.IsRenewAck && (req.MaxBytes != 0 || req.MinBytes != 0 || req.MaxRecords != 0 || req.MaxWaitMillis != 0) {
		return errors.New("a request that renews locks must not ask for records")
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if req.ShareSessionEpoch == shareEpochNew && len(p.AcknowledgementBatches) > 0 {
				return errors.New("the first request of a share session must not contain acknowledgements")
			}
		}
	}
	return nil
}

// shareAnswer collects the partitions of an answer.
type shareAnswer struct {
	s       *service
	session *shareSession
	hints   hints
	names   topicNames
	acks    []*shareAcks // one for each partition
	order   []sharePart
	said    map[sharePart]*shareAcks
	at      map[sharePart]*kmsg.ShareFetchResponseTopicPartition
}

func (s *service) newShareAnswer(r *request, session *shareSession) *shareAnswer {
	return &shareAnswer{s: s, session: session, hints: hints{listener: r.conn.listener}, names: topicNames{s: s},
		said: map[sharePart]*shareAcks{}, at: map[sharePart]*kmsg.ShareFetchResponseTopicPartition{}}
}

func (a *shareAnswer) of(p sharePart) *kmsg.ShareFetchResponseTopicPartition {
	if a.at[p] == nil {
		part := kmsg.NewShareFetchResponseTopicPartition()
		part.Partition, part.CurrentLeader.LeaderID, part.CurrentLeader.LeaderEpoch = p.partition, noHint.id, noHint.epoch
		part.Records = []byte{} // kmsg writes nil as null, which the protocol forbids here
		a.at[p], a.order = &part, append(a.order, p)
	}
	return a.at[p]
}

// say adds what the member says about the records of a partition, which a request may name more than once.
func (a *shareAnswer) say(p sharePart, said []shareAck) {
	if a.said[p] == nil {
		a.said[p] = &shareAcks{part: p}
		a.acks = append(a.acks, a.said[p])
	}
	a.said[p].said = append(a.said[p].said, said...)
}

// lead tells who leads a partition, if an error says so.
func (a *shareAnswer) lead(p *kmsg.ShareFetchResponseTopicPartition, err error) {
	if hint := a.hints.of(err); hint != noHint {
		p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = hint.id, hint.epoch
	}
}

// acknowledge is carried out also if the client leaves meanwhile. renews is the request's IsRenewAck.
func (a *shareAnswer) acknowledge(renews bool) {
	var known []*shareAcks
	allowed := a.s.opts.RenewsLocks
	disabled := renews && allowed != nil && !allowed(tenancy.OfCaller(&a.s.caller).Qualify(a.session.group))
	for _, w := range a.acks {
		w.renews, w.renewalDisabled = renews, disabled
		name, unknown := a.names.of("", w.part.topic, true)
		w.tp = api.TopicPartition{Topic: name, Partition: w.part.partition}
		if a.of(w.part).AcknowledgeErrorCode = unknown; unknown == errNone {
			known = append(known, w)
		}
	}
	ctx, cancel := context.WithTimeout(a.s.aborting, callTimeout)
	defer cancel()
	a.session.settle(ctx, a.s.broker, known)
	for _, w := range known {
		out := a.of(w.part)
		out.AcknowledgeErrorCode, out.AcknowledgeErrorMessage = shareCode(w.err), messageOf(w.err)
		a.lead(out, w.err)
	}
}

// shareCode is the code of an error of one partition. A partition's leader that does not serve share groups yet, or not
// any more, is none to their members.
func shareCode(err error) int16 {
	switch api.CodeOf(err) {
	case api.CodeNotCoordinator, api.CodeCoordinatorNotAvailable:
		return errNotLeader
	}
	return codeOf(err, data)
}

func (a *shareAnswer) end() {
	ctx, cancel := context.WithTimeout(a.s.aborting, callTimeout)
	defer cancel()
	a.session.release(ctx, a.s.broker)
}

func (a *shareAnswer) fetch(ctx context.Context, req *kmsg.ShareFetchRequest, out *shareReply) error {
	asked := api.SharedRequest{
		Group: a.session.group, Max: int(min(max(req.MaxRecords, 1), api.MaxReceive)), MaxBytes: a.s.clampFetch(req.MaxBytes),
		Wait: min(max(time.Duration(req.MaxWaitMillis)*time.Millisecond, 0), maxWait),
	}
	parts := map[api.TopicPartition]sharePart{}
	for p := range a.session.parts {
		name, unknown := a.names.of("", p.topic, true)
		if unknown != errNone {
			a.of(p).ErrorCode, asked.Wait = unknown, 0
			continue
		}
		tp := api.TopicPartition{Topic: name, Partition: p.partition}
		parts[tp] = p
		asked.Partitions = append(asked.Partitions, tp)
	}
	if req.MaxRecords <= 0 || req.MaxBytes <= 0 { // the member only acknowledges
		asked.Partitions, asked.Wait = nil, 0
	}
	if len(a.order) > 0 {
		asked.Wait = 0 // the client wants to hear of its acknowledgements
	}
	ctx, delivery := a.s.front.Deliveries.Begin(ctx, asked.MaxBytes)
	delivery.AllowShrinking()
	defer func() {
		if out.sent == nil {
			delivery.Close()
		}
	}()
	delivery.ChargeTo(a.s.caller.Principal)
	got, err := a.s.broker.ReceiveShared(ctx, asked)
	a.session.lock = got.Lock
	out.AcquisitionLockTimeoutMillis = int32(got.Lock.Milliseconds())
	for _, p := range got.Partitions {
		part := a.of(parts[p.TopicPartition])
		if p.Err != nil {
			part.ErrorCode, part.ErrorMessage = shareCode(p.Err), messageOf(p.Err)
			if part.ErrorCode == errRequestTimedOut { // Java's client does not expect it here, and throws from poll
				part.ErrorCode = errNotLeader
			}
			a.lead(part, p.Err)
			continue
		}
		a.session.hold(p)
		fillShared(part, p.Messages, a.s.traits(parts[p.TopicPartition].topic).LogAppendTime)
		out.held.bytes += int64(len(part.Records))
	}
	if delivery != nil && err == nil {
		out.keep(delivery)
		return nil
	}
	return a.reserve(ctx, out, err)
}

// keep holds the memory of a receive until the answer is sent. If the receive waited for a second pool instead, nobody
// could pass the stalled clients that wait for the first.
func (r *shareReply) keep(delivery *server.Delivery) {
	delivery.Resize(2 * r.held.bytes) // encoding copies the records
	r.held = holding{}
	stop := delivery.Sending(r.conn)
	r.sent = func() {
		stop()
		delivery.Close()
	}
}

// reserve waits for the memory that the records take. If the client has left, the end of its connection lets others
// have them.
func (a *shareAnswer) reserve(ctx context.Context, out *shareReply, err error) error {
	responses := a.s.responses.ShareOf(a.s.caller.Principal)
	n := responses.Clamp(out.held.bytes)
	out.held = holding{}
	if n == 0 || err != nil {
		return err
	}
	if err := responses.Acquire(ctx, n); err != nil {
		return err
	}
	out.held = holding{responses, n}
	return nil
}

// fillShared makes a batch of each run of records that follow one another and were given out equally often. With
// appendTime, the batches have the timestamp type LogAppendTime, so the records of each also share their timestamp.
func fillShared(out *kmsg.ShareFetchResponseTopicPartition, messages []api.Delivery, appendTime bool) {
	// Clients expect the order of the log, which is not always that in which a queue gives out messages.
	slices.SortFunc(messages, func(a, b api.Delivery) int { return cmp.Compare(a.Offset, b.Offset) })
	for len(messages) > 0 {
		first, n := &messages[0], 0
		b := record.NewBuilder(record.BuilderOptions{BaseOffset: first.Offset})
		for n < len(messages) && messages[n].Offset == first.Offset+record.Offset(n) && messages[n].Count == first.Count {
			r := messages[n].Record
			r.Headers = properties.Complete(&r)
			if appendTime && r.Timestamp != first.Timestamp {
				break
			}
			if b.Append(r) != nil {
				break // the next batch has the rest
			}
			n++
		}
		batch, err := b.Take()
		if err != nil {
			return // no record is larger than a batch can be
		}
		if appendTime {
			record.SetLogAppendTime(batch, first.Timestamp)
		}
		acquired := kmsg.NewShareFetchResponseTopicPartitionAcquiredRecord()
		acquired.FirstOffset, acquired.LastOffset = int64(first.Offset), int64(first.Offset)+int64(n)-1
		acquired.DeliveryCount = int16(min(first.Count, 1<<15-1))
		out.Records, out.AcquiredRecords = append(out.Records, batch...), append(out.AcquiredRecords, acquired)
		messages = messages[n:]
	}
}

func (a *shareAnswer) fill(out *kmsg.ShareFetchResponse) {
	topics := map[[16]byte]int{}
	for _, p := range a.order {
		i, ok := topics[p.topic]
		if !ok {
			i = len(out.Topics)
			topics[p.topic] = i
			t := kmsg.NewShareFetchResponseTopic()
			t.TopicID = p.topic
			out.Topics = append(out.Topics, t)
		}
		out.Topics[i].Partitions = append(out.Topics[i].Partitions, *a.at[p])
	}
	for _, b := range a.hints.brokers {
		e := kmsg.NewShareFetchResponseNodeEndpoint()
		e.NodeID, e.Host, e.Port, e.Rack = b.id, b.host, b.port, b.rack
		out.NodeEndpoints = append(out.NodeEndpoints, e)
	}
}
