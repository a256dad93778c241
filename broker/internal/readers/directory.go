package readers

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// Both operations leave out the readers that their topics' lists would not show to the caller.
var (
	OpFindReaders = ops.Declare(Operations.FindReaders, &ops.Op{Name: "FindReaders",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Authorize: dropHiddenTopics,
		Tenant: ops.InArg | ops.InResult, Hide: func(g ops.Guard) { g.Result.(*Directory).hide(g) }})
	OpDescribeInputs = ops.Declare(Operations.DescribeInputs, &ops.Op{Name: "DescribeInputs",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Tenant: ops.InArg | ops.InResult,
		Hide: func(g ops.Guard) { g.Result.(*Inputs).DeadLetters.hide(g) }})
)

// Filter selects readers. The zero value selects all.
type Filter struct {
	// Text is a part of the name of the reader or of its topic, in any case.
	Text string
	Kind Kind
}

// Selects takes stored names, or those of a tenant. A filter for queues also selects JMS subscriptions, because only
// the list of one topic tells them apart.
func (f Filter) Selects(topic string, kind Kind, name string) bool {
	sameKind := f.Kind == "" || f.Kind == kind || f.Kind.Family() == Queue && kind.Family() == Queue
	return sameKind && (f.matches(name) || f.matches(topic))
}

func (f Filter) matches(name string) bool {
	if f.Text == "" {
		return true
	}
	local, text := tenancy.Local(name), strings.ToLower(f.Text)
	if strings.Contains(strings.ToLower(local), text) {
		return true
	}
	shown := topicname.Shown(local)
	return shown != local && strings.Contains(strings.ToLower(shown), text)
}

// FindRequest searches the readers of some topics.
type FindRequest struct {
	Topics []string
	Filter Filter
}

// InputsRequest names a topic.
type InputsRequest struct{ Topic string }

// Inputs has what the brokers write to a topic because of settings. It leaves out the bindings of exchanges.
type Inputs struct {
	// DeadLetters has up to ListMax queues and subscriptions whose settings name the topic as their dead-letter topic.
	// Of the subscriptions that inherit the setting from their queue, it has those that are queues themselves.
	DeadLetters Directory
	// StoresMQTT is set if the topic stores MQTT messages by their topic names.
	StoresMQTT bool
	// MQTTBridge is set if messages pass between MQTT and the exchange amq.topic.
	MQTTBridge bool
}

// Entry names a reader.
type Entry struct {
	// Topic is empty for a subscription whose settings apply in whichever topic it reads.
	Topic string
	Kind  Kind
	Name  string
	// Backlog is an upper bound, or Unknown.
	Backlog int64
	Stops   Stops
	// Stall is set only in Concerns.Stalled.
	Stall Stall
	// Failures is set only in Concerns.DeadLetters. It is false for a queue whose messages may merely have been delayed.
	Failures bool
}

// Directory has readers of several topics.
type Directory struct {
	Entries []Entry
	// Omitted counts the readers beyond the limits.
	Omitted int64
	// Incomplete counts the topics of which readers may be missing, because a broker has not answered.
	Incomplete int
}

// Find lists the readers of all topics that b's caller may describe, beginning with the largest backlog. It leaves out
// the readers that end with their connection.
func Find(ctx context.Context, b api.Broker, f Filter) (Directory, error) {
	if f.Kind != "" && f.Kind.Family() == "" {
		return Directory{}, UnknownKind(f.Kind)
	}
	topics, err := b.ListTopics(ctx, false)
	if err != nil {
		return Directory{}, err
	}
	req := FindRequest{Filter: f, Topics: make([]string, len(topics))}
	for i, t := range topics {
		req.Topics[i] = t.Name
	}
	d, err := ops.Invoke(ctx, b, OpFindReaders, Operations.FindReaders, req)
	if err != nil {
		return Directory{}, err
	}
	lags, err := b.History(ctx, api.HistoryRequest{Type: api.ResourceGroup, Points: 1})
	if err != nil {
		return Directory{}, err
	}
	d.Entries = append(d.Entries, groupEntries(lags, f)...)
	slices.SortFunc(d.Entries, func(x, y Entry) int {
		return cmp.Or(cmp.Compare(y.Backlog, x.Backlog), cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.Name, y.Name),
			cmp.Compare(x.Kind, y.Kind))
	})
	return d, nil
}

// groupEntries lists a group once, although two brokers have its lag just after its coordinator has moved.
func groupEntries(lags []api.Series, f Filter) (entries []Entry) {
	listed := map[Entry]bool{}
	for _, s := range lags {
		e := Entry{Topic: s.Topic, Kind: ConsumerGroup, Name: s.Name}
		if s.Measure != api.Lag || listed[e] || !f.Selects(e.Topic, e.Kind, e.Name) {
			continue
		}
		listed[e] = true
		if len(s.Points) > 0 {
			e.Backlog = s.Points[len(s.Points)-1]
		}
		entries = append(entries, e)
	}
	return entries
}

// InputsOf returns the inputs of a topic for b's caller.
func InputsOf(ctx context.Context, b api.Broker, topic string) (Inputs, error) {
	return ops.Invoke(ctx, b, OpDescribeInputs, Operations.DescribeInputs, InputsRequest{topic})
}

// Target is empty, because dropHiddenTopics checks each topic.
func (*FindRequest) Target() string { return "" }

// Target names the topic for ACLs.
func (r *InputsRequest) Target() string { return r.Topic }

// Translate implements tenancy.Translatable.
func (r *FindRequest) Translate(t *tenancy.Translator) { tenancy.TranslateEach(t, &r.Topics, t.Name) }

// Translate implements tenancy.Translatable.
func (r *InputsRequest) Translate(t *tenancy.Translator) { t.Name(&r.Topic) }

// Translate implements tenancy.Translatable.
func (d *Directory) Translate(t *tenancy.Translator) {
	tenancy.TranslateEach(t, &d.Entries, func(e *Entry) {
		t.Name(&e.Topic)
		e.Kind.translateName(t, &e.Name)
	})
}

// Translate implements tenancy.Translatable.
func (i *Inputs) Translate(t *tenancy.Translator) { i.DeadLetters.Translate(t) }

// dropHiddenTopics runs before the search, so that the readers of hidden topics neither displace others nor count.
func dropHiddenTopics(g ops.Guard) error {
	req := g.Arg.(*FindRequest)
	req.Topics = slices.DeleteFunc(slices.Clone(req.Topics), func(topic string) bool {
		return !g.May(api.OpDescribe, api.ResourceTopic, topic)
	})
	return nil
}

func (d *Directory) hide(g ops.Guard) {
	d.Entries = slices.DeleteFunc(d.Entries, func(e Entry) bool {
		topicHidden := e.Topic != "" && !g.May(api.OpDescribe, api.ResourceTopic, e.Topic)
		return topicHidden || !e.Kind.visible(g, e.Topic, e.Name)
	})
}
