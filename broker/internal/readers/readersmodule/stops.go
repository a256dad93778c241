package readersmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// topicStops returns the stops that come from the state of a topic.
func (m *Service) topicStops(t *metadata.Topic) (stops readers.Stops) {
	if t.ReadOnly() {
		stops |= readers.StopMirror
	}
	for _, p := range t.Partitions {
		if leader := m.route.Leader(p); leader == api.NoBroker || !m.host.Reachable(leader) {
			return stops | readers.StopOffline
		}
	}
	return stops
}

// readerStops returns the stops of a reader that the metadata shows. ofTopic is the result of topicStops.
func (m *Service) readerStops(
	s *metadata.State, t *metadata.Topic, ofTopic readers.Stops, kind readers.Kind, name string,
) readers.Stops {
	stops := ofTopic
	switch kind.Family() {
	case readers.Queue:
		if stops&readers.StopMirror != 0 && !isQueue(s, t) { // an AMQP stream, which is read by offset
			stops &^= readers.StopMirror
		}
		name = ""
	case readers.Subscription:
		if m.host.PushPaused(s, name, t.Name) != "" {
			stops |= readers.StopPushDenied
		}
		if s.Catalog.Traits(catalog.Group(name)).Detached {
			stops |= readers.StopDetached
		}
	default: // a mirror can have such readers of its own
		return stops &^ readers.StopMirror
	}
	if s.Paused(t, name) {
		stops |= readers.StopPaused
	}
	return stops
}

// fillStops completes the stops that the sources have reported.
func (m *Service) fillStops(t *metadata.Topic, list []readers.Reader) {
	s, ofTopic := m.route.Metadata.Latest(), m.topicStops(t)
	for i := range list {
		r := &list[i]
		r.Stops |= m.readerStops(s, t, ofTopic, r.Kind, r.Name)
		if r.Paused {
			r.Stops |= readers.StopPaused
		}
	}
}

// entriesOf returns entries without backlogs. It leaves out the readers of topics that do not exist.
func (m *Service) entriesOf(s *metadata.State, refs []ref) (entries []readers.Entry) {
	ofTopics := map[string]readers.Stops{}
	for _, r := range refs {
		t := s.Topic(r.Topic)
		if t == nil {
			continue
		}
		if _, known := ofTopics[r.Topic]; !known {
			ofTopics[r.Topic] = m.topicStops(t)
		}
		kind, name := r.identify(s)
		entries = append(entries, readers.Entry{Topic: r.Topic, Kind: kind, Name: name, Backlog: readers.Unknown,
			Stops: m.readerStops(s, t, ofTopics[r.Topic], kind, name)})
	}
	return entries
}

// ListStops implements readers.Operations.
func (m *Service) ListStops(_ context.Context, req readers.StopsRequest) (d readers.Directory, _ error) {
	if len(req.Refs) > readers.ListMax {
		return d, api.Errorf(api.CodeInvalidRequest, "a request can name at most %d queues", readers.ListMax)
	}
	refs := make([]ref, len(req.Refs))
	for i, r := range req.Refs {
		refs[i] = ref{Topic: r.Queue, Name: r.Subscription}
	}
	d.Entries = m.entriesOf(m.route.Metadata.Latest(), refs)
	return d, nil
}
