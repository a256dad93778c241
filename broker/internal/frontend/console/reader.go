package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/record"
)

// readerView is the page of one reader.
type readerView struct {
	readerRow
	Pager
	Missing   []string
	History   readerChartsView
	Shown     []readerPosition
	Connected []readerClient
	// MoreConnected counts the clients beyond those in Connected.
	MoreConnected int
	// Own is the page that the reader's protocol has for it, if any.
	Own     readerAnchor
	Actions []readerAnchor
	Command string
}

type readerAnchor struct {
	Text, Link string
	Danger     bool
}

type readerPosition struct {
	Partition   int32
	Offset, End record.Offset // End is negative if the leader does not answer
}

// readerClient is a member of a group, or a consumer of a queue.
type readerClient struct{ Name, Client, Address, Link string }

func readerPage(q *request) (any, string, error) {
	topic, name := q.topicParam("topic"), q.FormValue("name")
	ctx, cancel := context.WithTimeout(q.Context(), readersWait)
	defer cancel()
	r, missing, err := findReader(ctx, q.broker, topic, readers.Kind(q.FormValue("kind")), name)
	if err != nil {
		return nil, name, err
	}
	v := &readerView{readerRow: r, Missing: missing, History: readerCharts(q, r), Own: protocolPageOf(r),
		Actions: actionsOnReader(r), Command: topicCommand("readers", shownNames(topic, r.Kind, name))}
	v.Shown, v.Pager = choose(q, positionsOfReader(q, r),
		func(p readerPosition) string { return strconv.Itoa(int(p.Partition)) })
	connected, err := clientsOfReader(q, r)
	if err != nil {
		v.Missing = append(v.Missing, "The clients are unavailable: "+err.Error())
	}
	v.Connected = connected[:min(len(connected), perPage)]
	v.MoreConnected = len(connected) - len(v.Connected)
	return v, r.Kind.Shown(name), nil
}

func protocolPageOf(r readerRow) readerAnchor {
	switch r.Kind {
	case readers.ConsumerGroup:
		return readerAnchor{Text: "View group", Link: link("/group", "name", r.Name)}
	case readers.Queue, readers.JMSSubscription:
		return readerAnchor{Text: "View queue", Link: link("/queue", "name", r.Name)}
	case readers.MQTTSession:
		return readerAnchor{Text: "View session", Link: link("/mqtt/session", "client", r.Name)}
	case readers.PulsarSubscription, readers.PulsarReader:
		return readerAnchor{Text: "View Pulsar consumers", Link: link("/pulsar", "topic", r.Topic)}
	case readers.IcebergTable:
		return readerAnchor{Text: "View table", Link: tableLink(r.Topic)}
	}
	return readerAnchor{}
}

func positionsOfReader(q *request, r readerRow) (out []readerPosition) {
	if len(r.Positions) == 0 {
		return nil
	}
	ends := map[int32]record.Offset{}
	d, _ := q.broker.DescribeTopic(q.Context(), r.Topic) // after an error, the ends are unknown
	for _, p := range d.Partitions {
		ends[p.Partition] = p.HighWatermark
	}
	for _, partition := range slices.Sorted(maps.Keys(r.Positions)) {
		end, known := ends[partition]
		if !known {
			end = readers.Unknown
		}
		out = append(out, readerPosition{partition, r.Positions[partition], end})
	}
	return out
}

// clientsOfReader lists nobody for the kinds whose clients are on the page of their protocol.
func clientsOfReader(q *request, r readerRow) ([]readerClient, error) {
	switch family := r.Kind.Family(); {
	case r.Clients <= 0:
		return nil, nil
	case r.Kind == readers.ConsumerGroup, r.Kind == readers.ShareGroup:
		return membersOfReader(q, r)
	case family == readers.Queue, family == readers.Subscription:
		return consumersOfReader(q, r)
	}
	return nil, nil
}

func membersOfReader(q *request, r readerRow) (out []readerClient, _ error) {
	d, err := q.broker.DescribeGroup(q.Context(), r.Name)
	inTopic := func(tp api.TopicPartition) bool { return tp.Topic == r.Topic }
	for _, m := range d.Members {
		if slices.Contains(m.Topics, r.Topic) || slices.ContainsFunc(m.Assigned, inTopic) {
			out = append(out, readerClient{Name: cmp.Or(m.InstanceID, m.MemberID), Client: m.ClientID,
				Address: hostOfMember(m.ClientHost), Link: link("/clients", "find", m.ClientID)})
		}
	}
	return out, err
}

func consumersOfReader(q *request, r readerRow) ([]readerClient, error) {
	ctx, admin := q.Context(), mqadmin.Admin{Broker: q.broker.(api.Broker)}
	d, err := admin.Topology(ctx, "")
	i := slices.IndexFunc(d.Queues, func(queue mq.Queue) bool { return r.isQueue(&queue) })
	if err != nil || i < 0 {
		return nil, err
	}
	return consumersOfQueue(ctx, admin, d.Queues[i].Name)
}

func consumersOfQueue(ctx context.Context, admin mqadmin.Admin, name mq.Name) (out []readerClient, _ error) {
	statuses, err := admin.Queues(ctx, mq.Scope{VHost: name.VHost, Queue: name.Name})
	if err != nil || len(statuses) == 0 {
		return nil, err
	}
	consumers, err := admin.ConsumersOf(ctx, name.VHost, statuses...)
	for _, c := range consumers {
		client := readerClient{Name: c.Tag, Client: shortened(mqadmin.ClientName(c.Connection), 200),
			Address: c.Connection.Peer}
		if client.Address != "" {
			client.Link = link("/connection", "address", client.Address)
		}
		out = append(out, client)
	}
	return out, err
}

// isQueue reports whether AMQP clients know the reader as this queue.
func (r readerRow) isQueue(queue *mq.Queue) bool {
	if queue.Topic != r.Topic {
		return false
	}
	if queue.Subscription == "" {
		return r.Kind.Family() == readers.Queue
	}
	return r.Kind.Family() == readers.Subscription && queue.Subscription == r.Name
}
