package e2e

import (
	"encoding/binary"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/client"
)

// padding sends a bytes message as activemq-client does, which compresses its whole buffer.
func padding(p *peer) {
	m := p.message("padding", "")
	m.Kind, m.Content = codec.BytesMessage, append([]byte("ab"), make([]byte, 1022)...)
	m = compressed(*m)
	binary.BigEndian.PutUint32(m.Content, 2)
	p.call(m)
	p.consume("padding", prefetching)
	p.equal(await[*codec.MessageDispatch](p).Message.Content, []byte("ab"))
}

func groups(p *peer) {
	p.consume("groups", prefetching)
	for _, step := range []struct {
		group    string
		sequence int32
		first    bool
	}{{"", 0, false}, {"a", 0, true}, {"a", 0, false}, {"b", 0, true}, {"a", -1, false}, {"a", 0, true}} {
		m := p.message("groups", "m")
		m.GroupID, m.GroupSequence = step.group, step.sequence
		p.call(m)
		p.equal(p.expect("m")[0].Message.FirstOfGroup, step.first)
	}
}

// abandonedReply answers a requester that has left another broker. The watchers of other tests are not at that one.
func abandonedReply(p *peer) {
	requester := p.connect(3, codec.ConnectionInfo{})
	name := "temp-queue://" + requester.name + ":1"
	requester.call(&codec.DestinationInfo{Destination: to(name)})
	m := requester.message("abandoned", "request")
	m.ReplyTo = to(name)
	requester.call(m)
	k := p.watch().consume("abandoned", prefetching)
	request := []*codec.MessageDispatch{await[*codec.MessageDispatch](p)}
	for request[0].Consumer != k {
		request[0] = await[*codec.MessageDispatch](p)
	}
	requester.call(&codec.RemoveInfo{ID: requester.id(codec.ConnectionID)})
	p.awaitAdvisory(codec.DestinationInfo{Destination: to(name), Remove: true})
	p.refused(&codec.ProducerInfo{ID: p.id(codec.ProducerID), Destination: to(name)}, "DestinationDoesNotExist")
	commit := p.transact(codec.Commit, p.message(name, "reply"), request...)
	await[*codec.ConnectionError](p)
	p.call(commit)
	p.call(&codec.RemoveInfo{ID: k})
	returned := p.connect(3, codec.ConnectionInfo{})
	returned.holds("abandoned")
	returned.call(&codec.DestinationInfo{Destination: to(name)})
	p.awaitAdvisory(codec.DestinationInfo{Destination: to(name)})
}

// awaitAdvisory skips the advisories about the temporary destinations of other tests.
func (p *peer) awaitAdvisory(want codec.DestinationInfo) {
	for found := false; !found; {
		found = p.expect("")[0].Message.Advisory == want
	}
}

// wildcard pulls one message at a time from queues that all have some, so that the others return theirs.
func wildcard(p *peer) {
	const queues, each = 3, 8
	for n := range queues * each {
		p.send("wild."+strconv.Itoa(n%queues), strconv.Itoa(n/queues))
	}
	k, next := p.consume("wild.*", codec.ConsumerInfo{}), map[string]int{}
	for range queues * each {
		p.write(&codec.MessagePull{Consumer: k})
		d := await[*codec.MessageDispatch](p)
		text, err := codec.DecodeText(d.Message.Content)
		p.must(err)
		p.equal([]any{string(text), d.Redeliveries}, []any{strconv.Itoa(next[d.Destination.Name]), int32(0)})
		next[d.Destination.Name]++
		p.write(ack(codec.IndividualAck, d))
	}
	p.write(&codec.MessagePull{Consumer: k, Timeout: -1})
	p.expect("")
}

// scheduledTopics checks that a message that becomes due stays in its tenant, and needs its sender's permission.
func scheduledTopics(admin *client.Admin, root, ada, tenant *peer) {
	schedule := func(p *peer, text string, delayMs int64) {
		m := p.message("topic://due", text)
		m.Properties = codec.AppendMap(nil, map[string]any{"AMQ_SCHEDULED_DELAY": delayMs}, false)
		p.call(m)
	}
	write := client.ACL{Resource: "topic", Name: "*", Principal: "User:ada", Host: "*", Operation: "write"}
	root.must(admin.CreateACLs(root.Context(), write))
	root.consume("topic://due", prefetching)
	tenant.consume("topic://due", prefetching)
	schedule(tenant, "tenant", 100)
	tenant.expect("tenant")
	schedule(ada, "allowed", 100)
	root.expect("allowed")
	ada.refused(ada.message(mq.SchedulerQueue, "forged"), "SecurityException")

	schedule(ada, "revoked", 5000)
	write.Name, write.Deny = "amq.topic.due", true
	root.must(admin.CreateACLs(root.Context(), write))
	schedule(root, "root", 5001)
	root.expect("root")
}
