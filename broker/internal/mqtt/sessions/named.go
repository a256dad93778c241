package sessions

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// This file has what is special about the MQTT topics with mqtt.NamedPrefix. Their partitions are sources like the
// others, with the base 0. So a subscription reads a partition from its start if it is older than the partition.

var errTooManyNamed = fmt.Errorf("%w: a session has at most %d subscriptions to %sNAME", mqtt.ErrLimit,
	mqtt.MaxNamedTopics, mqtt.NamedPrefix)

// namedPart returns a filter without its share name if it has mqtt.NamedPrefix, and else "".
func namedPart(name string) string {
	if _, rest := filter.SplitShared(name); mqtt.IsNamed(rest) {
		return rest
	}
	return ""
}

// namesTopics reports whether mqtt.NamedPrefix names Flotilla topics according to this broker's metadata.
func (s *Service) namesTopics() bool { return s.Route.Metadata.Latest().Level >= feature.MQTTCrossings }

// names reports whether an MQTT topic or filter names a Flotilla topic. The error is retriable, and says that this
// broker may not know the feature level.
func (s *Service) names(topic string) (bool, error) {
	if !mqtt.IsNamed(topic) {
		return false, nil
	}
	level, err := s.Route.Level(feature.MQTTCrossings, api.CodeCoordinatorNotAvailable)
	return level >= feature.MQTTCrossings, err
}

// admitNamed checks a message with mqtt.NamedPrefix, and reports whether it names a topic. It reads the level before
// the ACLs do, so that a rising level lets no message into a topic without the permission on that topic.
func (x *session) admitNamed(m *mqtt.Message) (named bool, err error) {
	named, err = x.service.names(m.Topic)
	if err != nil {
		x.stop(err)
		return false, err
	}
	if mqtt.IsNamed(m.Topic) && x.req.Permissions != nil {
		err = x.req.Permissions.Publish(m.Topic)
	}
	if err == nil && named {
		err = x.checkNamedMessage(m)
	}
	return named, err
}

// checkNamedFilter accepts every filter that names no topic.
func (sp *space) checkNamedFilter(name string) error {
	topic, named := strings.CutPrefix(namedPart(name), mqtt.NamedPrefix)
	switch {
	case !named:
		return nil
	case strings.ContainsAny(topic, "+#/"):
		return api.Errorf(api.CodeInvalidRequest, "a filter with %s names one topic, without wildcards or further levels",
			mqtt.NamedPrefix)
	}
	return sp.service.Rules().CheckName(sp.tenant, topic)
}

// checkNamedMessage accepts every message that names no topic.
func (sp *space) checkNamedMessage(m *mqtt.Message) error {
	topic, _, named := mqtt.SplitNamed(m.Topic)
	switch {
	case !named:
		return nil
	case m.Retain:
		return api.Errorf(api.CodeInvalidRequest, "a message to %sNAME cannot be retained", mqtt.NamedPrefix)
	}
	return sp.service.Rules().CheckName(sp.tenant, topic)
}

// routeNamed returns the partition for a message that names a topic.
func (sp *space) routeNamed(m *mqtt.Message) (*rules.Source, error) {
	s := sp.service
	if to := s.Rules().Route(sp.tenant, m); to != nil {
		return to, nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	set, err := s.currentRules(ctx)
	if err != nil {
		return nil, err
	}
	if to := set.Route(sp.tenant, m); to != nil {
		return to, nil
	}
	topic, _, _ := mqtt.SplitNamed(m.Topic)
	// The client would repeat the message after CodeUnknownTopicOrPartition.
	return nil, api.Errorf(api.CodeInvalidTopic, "the topic %q does not exist", topic)
}

// namedKey returns the record key of a message that names a topic, or nil.
func namedKey(m *mqtt.Message) []byte {
	if _, key, _ := mqtt.SplitNamed(m.Topic); key != "" {
		return []byte(key)
	}
	return nil
}

// namedEnds returns where a new subscription to a named topic begins. It needs the current metadata, because the
// subscription would get the history of a partition that the result lacks.
func (sp *space) namedEnds(ctx context.Context, named string) (state.Positions, error) {
	return awaitEnds(ctx, func(ctx context.Context) (logEnds, error) {
		set, err := sp.service.currentRules(ctx)
		if err != nil {
			return logEnds{}, err
		}
		ends := sp.service.endsOf(ctx, set.NamedSources(sp.tenant, named))
		ends.MarkNamed()
		return ends, nil
	})
}

// addNamedEnds returns ends with those of the topics that a stored session subscribes to by name.
func (sp *space) addNamedEnds(ctx context.Context, ends logEnds, stored *state.Session) logEnds {
	set, sources := sp.service.Rules(), rules.Sources{}
	for name, sub := range stored.Subscriptions {
		if sub.Since.Named() && !isShared(name) {
			maps.Copy(sources, set.NamedSources(sp.tenant, name))
		}
	}
	if len(sources) == 0 {
		return ends
	}
	all := sp.service.endsOf(ctx, sources)
	all.Advance(ends.Positions)
	all.unreached = slices.Concat(all.unreached, ends.unreached)
	return all
}
