package readersmodule

import (
	"cmp"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// mqttTopicsMax bounds the topics whose MQTT sessions one search lists. Each costs a pass over all sessions.
const mqttTopicsMax = 8

// kindsOutsidePartitions are the kinds of readers that a survey of the partitions' leaders never finds.
var kindsOutsidePartitions = []readers.Kind{readers.ConsumerGroup, readers.KinesisConsumer, readers.MQTTSession,
	readers.MQTTShared, readers.StreamConsumer, readers.IcebergTable}

// FindReaders implements readers.Operations. It makes one call to each leader, however many topics there are.
func (m *Service) FindReaders(ctx context.Context, req readers.FindRequest) (d readers.Directory, _ error) {
	if err := m.checkLevel(ctx); err != nil {
		return d, err
	}
	s := m.route.Metadata.Latest()
	var topics []*metadata.Topic
	for _, name := range req.Topics {
		if t := s.Topic(name); t != nil && t.Kind == metadata.KindData && !t.Internal {
			topics = append(topics, t)
		}
	}
	found := newFindings()
	if !slices.Contains(kindsOutsidePartitions, req.Filter.Kind) {
		found = m.survey.ask(ctx, methodEstimate, question{Cursors: true, Filter: req.Filter}, topics, nil)
	}
	refs, omitted := found.largest()
	d.Omitted, d.Incomplete = omitted, len(found.failed)
	d.Entries = m.entriesOf(s, refs) // s has all of their topics
	for i, r := range refs {
		d.Entries[i].Backlog = found.measures[r].Backlog
	}
	m.addKinesisConsumers(ctx, &d, topics, req.Filter)
	m.addMQTTSessions(ctx, &d, topics, req.Filter)
	m.addTables(ctx, &d, topics, req.Filter)
	return d, nil
}

// addKinesisConsumers reads only the local metadata.
func (m *Service) addKinesisConsumers(
	ctx context.Context, d *readers.Directory, topics []*metadata.Topic, f readers.Filter,
) {
	limit := len(d.Entries) + readers.ListMax
	for _, source := range m.sourcesOf(readers.KinesisConsumer) {
		for _, t := range topics {
			list, err := source.Readers(ctx, module.ReaderQuery{Topic: t})
			if err != nil {
				d.Incomplete++
			}
			addEntries(d, t.Name, &list, f, limit)
		}
	}
}

func (m *Service) addMQTTSessions(
	ctx context.Context, d *readers.Directory, topics []*metadata.Topic, f readers.Filter,
) {
	if f.Kind != "" && f.Kind != readers.MQTTSession && f.Kind != readers.MQTTShared {
		return
	}
	topics = slices.DeleteFunc(slices.Clone(topics), func(t *metadata.Topic) bool {
		return !topicrules.StoresMQTT(t.Name, t.Settings)
	})
	lists := make([]readers.List, min(len(topics), mqttTopicsMax))
	d.Incomplete += len(topics) - len(lists)
	var wg panics.WaitGroup
	for i := range lists {
		wg.Go(func() {
			lists[i] = m.ask(ctx, m.sourcesOf(readers.MQTTSession), module.ReaderQuery{Topic: topics[i]}).List
		})
	}
	wg.Wait()
	limit := len(d.Entries) + readers.ListMax
	for i := range lists {
		if len(lists[i].Unavailable) > 0 {
			d.Incomplete++
		}
		addEntries(d, topics[i].Name, &lists[i], f, limit)
	}
}

// addEntries adds the readers that a filter selects, until the directory has limit entries.
func addEntries(d *readers.Directory, topic string, list *readers.List, f readers.Filter, limit int) {
	d.Omitted += list.Omitted
	for _, r := range list.Readers {
		switch {
		case !f.Selects(topic, r.Kind, r.Name):
		case len(d.Entries) >= limit:
			d.Omitted++
		default:
			d.Entries = append(d.Entries, r.Entry(topic))
		}
	}
}

// ListQueueRefs implements readers.Operations. It reads only the local metadata.
func (m *Service) ListQueueRefs(context.Context, readers.QueuesRequest) (list readers.QueueRefs, _ error) {
	s := m.route.Metadata.Latest()
	for name, t := range s.AllTopics() {
		if t.Kind != metadata.KindData || t.Internal {
			continue
		}
		if isQueue(s, t) {
			list.Refs = append(list.Refs, api.QueueRef{Queue: name})
		}
		for sub := range s.SubscriptionQueues(t) {
			list.Refs = append(list.Refs, api.QueueRef{Queue: name, Subscription: sub.Name})
		}
	}
	slices.SortFunc(list.Refs, func(a, b api.QueueRef) int {
		return cmp.Compare(cmp.Or(a.Subscription, a.Queue), cmp.Or(b.Subscription, b.Queue))
	})
	return list, nil
}

// DescribeInputs implements readers.Operations.
func (m *Service) DescribeInputs(ctx context.Context, req readers.InputsRequest) (readers.Inputs, error) {
	t, err := m.route.FindTopic(ctx, req.Topic)
	if err != nil {
		return readers.Inputs{}, err
	}
	s := m.route.Metadata.Latest()
	return readers.Inputs{DeadLetters: deadLetterSources(s, t.Name), MQTTBridge: s.BridgesMQTT(),
		StoresMQTT: topicrules.StoresMQTT(t.Name, t.Settings)}, nil
}

// deadLetterSources passes over the settings of all groups only if one of them names the target.
func deadLetterSources(s *metadata.State, target string) (d readers.Directory) {
	add := func(topic string, kind readers.Kind, name string) {
		if len(d.Entries) == readers.ListMax {
			d.Omitted++
			return
		}
		d.Entries = append(d.Entries, readers.Entry{Topic: topic, Kind: kind, Name: name, Backlog: readers.Unknown})
	}
	for name, t := range s.DeadLetterSources(target) {
		if !isQueue(s, t) {
			continue
		}
		add(name, readers.Queue, name)
		for sub := range s.SubscriptionQueues(t) {
			if _, own := s.Group(sub.Name)[metadata.DeadLetterTopic]; !own { // it inherits the queue's setting
				add(name, readers.Subscription, sub.Name)
			}
		}
	}
	if !s.GetsDeadLettersOfGroups(target) {
		return d
	}
	for name, set := range s.AllGroups() {
		if set[metadata.DeadLetterTopic] != target && set[metadata.ShareDeadLetter] != target {
			continue
		}
		if t := s.Topic(s.SubscribedTopic(set[api.SubscriptionTopic])); t != nil {
			add(t.Name, subscriptionKind(s, t, name), name)
		} else {
			add("", readers.Subscription, name)
		}
	}
	return d
}

// identify returns the kind and the stored name of a reader.
func (r ref) identify(s *metadata.State) (readers.Kind, string) {
	switch {
	case r.Cursor:
		return readers.PulsarSubscription, tenancy.Of(r.Topic).Prefix() + r.Name
	case r.Name != "":
		return subscriptionKind(s, s.Topic(r.Topic), r.Name), r.Name
	}
	return readers.Queue, r.Topic
}
