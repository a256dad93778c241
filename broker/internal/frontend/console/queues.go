package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/queueadmin"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

type queueRow struct {
	Name string
	queueCounts
	DeadLetters deadLetters
	Reader      readers.Entry
}

// queueCounts are those of a queue; all are -1 if its leaders do not answer.
type queueCounts struct {
	api.QueueCounts
	Age time.Duration // of the oldest message
}

var unknownCounts = queueCounts{api.QueueCounts{Ready: -1, Locked: -1, Waiting: -1, Later: -1, Dead: -1}, -1}

// Delayed includes the messages that wait for a retry.
func (c queueCounts) Delayed() int64 { return c.Waiting + c.Later }

func countQueue(ctx context.Context, b Broker, queue api.QueueRef) queueCounts {
	c, err := b.CountMessages(ctx, queue)
	switch {
	case err != nil:
		return unknownCounts
	case c.Oldest.IsZero():
		return queueCounts{c, -1}
	}
	return queueCounts{c, max(0, time.Since(c.Oldest).Truncate(time.Millisecond))}
}

type queueView struct {
	queueRow
	Producers producersView
	Troubles  []trouble
	Charts    []chart
	History   readerChartsView
	Topic     string // that has its messages
	Offline   bool   // the page has no figures
	Letters   bool   // its messages are dead letters
	Reasons   bool   // some messages say why they are dead letters
	Setup     queueSetup
	Messages  []messageRow
	Command   string
}

type messageRow struct {
	Partition  int32
	Offset     int64
	Timestamp  int64 // Unix ms
	Key, Value content
	State      string
	Reason     string // why it is a dead letter
	HeldMs     int64  // when its consumer got it, or 0
	Deliveries int
	Links      messageLinks

	SourceDeliveries int // before it became a dead letter; 0 if there were none, or if that is unknown
}

const (
	// messagesShown is how many messages of each partition a queue's page has.
	messagesShown = 10
	// idleAfter is how long messages may wait while no worker has any.
	idleAfter = 30 * time.Second
)

func queuePage(q *request) (any, string, error) {
	name := q.topicParam("name")
	d, err := q.broker.DescribeQueue(q.Context(), name)
	if err != nil {
		return nil, name, err
	}
	stops, err := q.stopsOf(d.Ref())
	if err != nil {
		return nil, name, err
	}
	v := &queueView{queueRow: queueRow{Name: name, Reader: stops[d.Ref()]}, Topic: d.Ref().Queue,
		Command: queueCommand("stats", d.Ref())}
	if v.Reader.Stops&readers.StopOffline != 0 { // all figures need the leaders
		v.Offline = true
		return v, topicname.Shown(name), nil
	}
	v.queueCounts, v.DeadLetters = countQueue(q.Context(), q.broker, d.Ref()), q.deadLettersOf(d.Ref())[0]
	v.Producers = producersOf(q, d.Ref().Queue)
	v.History = queueCharts(q, d.Ref(), v.queueCounts)
	series, err := q.broker.History(q.Context(),
		api.HistoryRequest{Type: api.ResourceTopic, Name: d.Ref().Queue, Points: api.HistoryPoints})
	if err != nil {
		return nil, name, err
	}
	v.Charts = append(v.History.Charts,
		q.chart("Sent", history(series).sum(api.ProducedRecords, nil), inCountPerSecond))
	// Who may only describe the queue sees no messages.
	list, err := q.broker.BrowseMessages(q.Context(),
		api.BrowseRequest{QueueRef: d.Ref(), Partition: -1, Max: messagesShown})
	if err != nil && api.CodeOf(err) != api.CodeTopicNotAuthorized && api.CodeOf(err) != api.CodeGroupNotAuthorized {
		return nil, name, err
	}
	decoder := newSchemaDecoder(q, d.Ref().Queue)
	for _, m := range list {
		key, value := decoder.record(&m.Record)
		reason := reasonOf(queueadmin.Reason(&m))
		v.Messages = append(v.Messages, messageRow{
			Partition: m.Partition, Offset: int64(m.Offset), Timestamp: m.Timestamp, Key: key.content(),
			Value: value.content(),
			State: stateOf(&m), Deliveries: m.Count, SourceDeliveries: queueadmin.SourceDeliveries(&m), Reason: reason,
		})
		v.Reasons = v.Reasons || reason != ""
		v.Letters = v.Letters || d.Topic == "" && queueadmin.Source(&m) != ""
	}
	v.Setup = setupOf(q, &d, list)
	linkMessages(q, d.Ref(), list, v.Messages)
	switch {
	case v.Letters && slices.ContainsFunc(list, func(m api.Delivery) bool { return queueadmin.Failed(&m) }):
		v.Troubles = append(v.Troubles, trouble{
			What: "This queue holds dead letters.",
			Next: "The list of messages gives the reasons. After fixing the cause, redrive them: " +
				command("queue", "redrive", name),
		})
	case v.Reader.Stops != 0: // workers would not help
	case v.DeadLetters.SourceCount == 0 && v.Ready > 0 && v.Locked == 0 && v.Age > idleAfter:
		v.Troubles = append(v.Troubles, trouble{
			What: "Messages are ready, but none are in flight.",
			Next: "Start workers, or check why they are not receiving. This shows the messages without receiving them: " +
				queueCommand("peek", d.Ref()),
		})
	}
	return v, topicname.Shown(name), nil
}

func stateOf(m *api.Delivery) string {
	switch left := time.Until(m.Until); {
	case m.Locked:
		return cmp.Or(m.Worker, "a worker") + " holds the lock for another " + durationOf(max(left, 0))
	case left > 0:
		return "delayed for " + durationOf(left)
	}
	return "ready"
}

// deadSuffix ends the names of the queues for dead letters, as 'flotilla queue create' has it.
const deadSuffix = ".dead"

// newQueue is what makes a queue, with the one for its dead letters before it.
func (f form) newQueue() (topics [2]api.CreateTopicRequest, words []string, err error) {
	name := f["queue"]
	words = []string{"queue", "create", name}
	partitions, err := f.number("partitions")
	if err != nil {
		return topics, nil, err
	}
	if partitions != 0 {
		words = append(words, "--partitions", f["partitions"])
	}
	set := map[string]string{"queue": "true", "queue.dead.letter.topic": name + deadSuffix}
	if f["lock"] != "" {
		lock, text, err := f.duration("lock")
		if err != nil {
			return topics, nil, err
		}
		set["queue.lock.ms"] = strconv.FormatInt(lock.Milliseconds(), 10)
		words = append(words, "--lock", text)
	}
	if n := f["deliveries"]; n != "" {
		set["queue.max.deliveries"] = n
		words = append(words, "--max-deliveries", n)
	}
	return [2]api.CreateTopicRequest{
		{Name: name + deadSuffix, Partitions: partitions, Settings: map[string]string{"queue": "true"}},
		{Name: name, Partitions: partitions, Settings: set},
	}, words, nil
}

func planQueue(ctx context.Context, b Broker, f form) (plan, error) {
	topics, words, err := f.newQueue()
	if err != nil {
		return plan{}, err
	}
	try := topics[1]
	try.ValidateOnly = true
	delete(try.Settings, "queue.dead.letter.topic") // it is not there yet
	d, err := b.CreateTopic(ctx, try)
	if err != nil {
		return plan{}, err
	}
	return plan{
		Text: fmt.Sprintf("Creates queue %s with %s, and the dead-letter queue %s.", d.Name,
			plural(len(d.Partitions), "partition"), topics[0].Name),
		Command: command(words...),
	}, nil
}

func runQueue(ctx context.Context, b Broker, f form) (string, error) {
	topics, _, err := f.newQueue()
	if err != nil {
		return "", err
	}
	for i, t := range topics {
		if _, err := b.CreateTopic(ctx, t); err != nil && !(i == 0 && api.CodeOf(err) == api.CodeTopicAlreadyExists) {
			return "", err
		}
	}
	return link("/queue", "name", f["queue"]), nil
}

func planPurge(ctx context.Context, b Broker, f form) (plan, error) {
	d, err := b.DescribeQueue(ctx, f["queue"])
	if err != nil {
		return plan{}, err
	}
	c, err := b.CountMessages(ctx, d.Ref())
	if err != nil {
		return plan{}, err
	}
	all := c.Ready + c.Locked + c.Waiting + c.Later
	return plan{
		Text: fmt.Sprintf("Purges %s of queue %s, including %s in flight.", plural(all, "message"), f["queue"],
			countOf(c.Locked)),
		Command: queueCommand("purge", d.Ref()), Nothing: all == 0,
		State: fmt.Sprint(d.Ref(), topicIDs(b, d.Ref().Queue)),
	}, nil
}

// topicIDs tells topics from earlier ones with the same names.
func topicIDs(b Broker, names ...string) (ids [][16]byte) {
	for _, t := range whole(b).Metadata(names).Topics {
		ids = append(ids, t.ID)
	}
	return ids
}

func runPurge(ctx context.Context, b Broker, f form) (string, error) {
	d, err := b.DescribeQueue(ctx, f["queue"])
	if err != nil {
		return "", err
	}
	return link("/queue", "name", d.Name), b.PurgeQueue(ctx, d.Ref())
}
