package kafka

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
)

// Metadata, versions 0 to 13. v1: null topics mean all; v4: auto-creation can be refused; v5: offline replicas; v7:
// leader epoch; v8: authorized operations (KIP-430); v9: flexible; v10 and v12: topic IDs; v13: an error for the whole.

func (s *service) metadata(ctx context.Context, r *request, req *kmsg.MetadataRequest) reply {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	var names []string
	var unknown []kmsg.MetadataResponseTopic
	var refused map[string]int16
	if !(req.Topics == nil || req.Version == 0 && len(req.Topics) == 0) {
		names, unknown = s.metadataNames(req)
		if req.AllowAutoTopicCreation || req.Version < 4 {
			refused = s.autoCreate(ctx, s.createOffsetsTopic(ctx, names))
		}
	}
	r.conn.s.front.AwaitMetadata(ctx)
	m, synced := s.current(ctx, names)
	if len(m.Brokers) == 0 {
		// This broker has just started. The client would take an answer for a cluster without brokers and topics. Without
		// its connection, it asks another broker.
		r.conn.log.Debug("closing the connection: metadata is not available yet")
		return nil
	}
	if m.Stale && time.Since(r.conn.about.Since) > staleAnswersFor {
		r.conn.log.Debug("closing the connection: the metadata is stale")
		return nil
	}
	s.fillCluster(resp, m, r.conn.listener)
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = int32(s.broker.AuthorizedOperations(api.ResourceCluster, api.ClusterName))
	}
	alive := aliveBrokers(m)
	away := unreachable(m, r.conn.listener)
	for _, t := range m.Topics {
		out := toTopic(t, alive, synced)
		if code := refused[t.Name]; t.Unknown && code != errNone {
			out.ErrorCode = code
		}
		if req.IncludeTopicAuthorizedOperations && !t.Denied {
			out.AuthorizedOperations = int32(s.broker.AuthorizedOperations(api.ResourceTopic, t.Name))
		}
		for i := range out.Partitions {
			withoutListener(&out.Partitions[i], away, req.Version)
		}
		resp.Topics = append(resp.Topics, out)
	}
	resp.Topics = append(resp.Topics, unknown...)
	return resp
}

// staleAnswersFor is how long a new connection gets incomplete metadata from a broker that is cut off. The client may
// reach no better broker, and needs the leaders that this one knows. But after any answer it goes on asking this one.
const staleAnswersFor = 3 * time.Second

// current returns the metadata of topics; nil means all. If one of them is not known here or has no leader, the
// metadata is brought up to date first, since the client may have heard of the topic from another broker. current
// returns false if that was not possible: then topics that are called unknown may exist. Metadata without any broker
// is brought up to date, too.
func (s *service) current(ctx context.Context, names []string) (api.Metadata, bool) {
	m := s.topicMetadata(ctx, names)
	leaderless := func(p api.PartitionMetadata) bool { return p.Leader == api.NoBroker }
	if len(m.Brokers) > 0 && !slices.ContainsFunc(m.Topics, func(t api.TopicMetadata) bool {
		return t.Unknown || t.Denied || slices.ContainsFunc(t.Partitions, leaderless)
	}) {
		return m, true
	}
	synced := s.broker.SyncMetadata(ctx)
	if names == nil && len(m.Brokers) > 0 { // one leaderless partition must not double the work for all topics
		if now := s.broker.Metadata([]string{}); now.Version == m.Version {
			now.Topics, now.Stale = m.Topics, m.Stale
			return now, synced
		}
	}
	return s.topicMetadata(ctx, names), synced
}

func (s *service) fillCluster(resp *kmsg.MetadataResponse, m api.Metadata, listener string) {
	brokers := toBrokers(m, listener)
	for _, b := range brokers {
		e := kmsg.NewMetadataResponseBroker()
		e.NodeID, e.Host, e.Port, e.Rack = b.id, b.host, b.port, b.rack
		resp.Brokers = append(resp.Brokers, e)
	}
	resp.ClusterID, resp.ControllerID = orNil(m.ClusterID), s.controller(m, brokers)
}

// metadataNames returns the names of the topics that a request asks for, never nil. unknown has the answers for IDs of
// which no topic is known. Beside an ID, clients send a null name, an empty one or the real one. The ID decides.
func (s *service) metadataNames(req *kmsg.MetadataRequest) (names []string, unknown []kmsg.MetadataResponseTopic) {
	names = []string{}
	seen, known := map[string]bool{}, topicNames{s: s}
	for _, t := range req.Topics {
		name, code := known.of(orEmpty(t.Topic), t.TopicID, t.TopicID != [16]byte{} || t.Topic == nil)
		if code != errNone {
			e := kmsg.NewMetadataResponseTopic()
			e.ErrorCode, e.TopicID = code, t.TopicID
			unknown = append(unknown, e)
			continue
		}
		if !seen[name] {
			seen[name] = true
			names = append(names, name)
		}
	}
	return names, unknown
}

// autoCreateMax bounds the topics that one request creates.
const autoCreateMax = 64

// autoCreate creates the topics that do not exist. It returns error codes for names that are not valid and for topics
// that the client may not create: the client would wait for these in vain. Topics that failed for other reasons are
// unknown in the response, and the client asks again.
func (s *service) autoCreate(ctx context.Context, names []string) (refused map[string]int16) {
	if !s.broker.AutoCreateTopics() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, createWait)
	defer cancel()
	var g panics.Group
	g.SetLimit(4)
	created := 0
	m, synced := s.current(ctx, names)
	if !synced {
		return nil
	}
	errs := make([]error, len(m.Topics))
	for i, t := range m.Topics {
		if !t.Unknown || created == autoCreateMax {
			continue
		}
		created++
		g.Go(func() error {
			if _, errs[i] = s.broker.CreateTopic(ctx, api.CreateTopicRequest{Name: t.Name}); errs[i] != nil {
				s.log.Debug("auto-creating a topic", "topic", t.Name, "error", errs[i])
			}
			return nil
		})
	}
	_ = g.Wait()
	refused = map[string]int16{}
	for i, err := range errs {
		if code := codeOf(err, admin); code == errInvalidTopic || code == errTopicAuthorizationFailed {
			refused[m.Topics[i].Name] = code
		}
	}
	return refused
}

// unreachable returns the brokers that are there, but have no listener of that name.
func unreachable(m api.Metadata, listener string) map[int32]bool {
	out := map[int32]bool{}
	for _, e := range m.Brokers {
		if _, ok := toBroker(e, listener); !ok {
			out[int32(e.ID)] = true
		}
	}
	return out
}

// listenerErrorSince is the version of Metadata from which on clients know LISTENER_NOT_FOUND.
const listenerErrorSince = 6

// withoutListener says that the client cannot use the partition, if its leader has no listener of the name by which the
// client came.
func withoutListener(p *kmsg.MetadataResponseTopicPartition, away map[int32]bool, version int16) {
	if !away[p.Leader] {
		return
	}
	p.Leader, p.ErrorCode = -1, errListenerNotFound
	if version < listenerErrorSince {
		p.ErrorCode = errLeaderNotAvailable
	}
}

func toTopic(t api.TopicMetadata, alive map[api.BrokerID]bool, synced bool) kmsg.MetadataResponseTopic {
	e := kmsg.NewMetadataResponseTopic()
	e.Topic = text(t.Name)
	if t.Unknown || t.Denied {
		e.ErrorCode = missingTopic(t, synced)
		return e
	}
	e.TopicID, e.IsInternal = t.ID, t.Internal
	e.Partitions = slices.Grow(e.Partitions, len(t.Partitions))
	for _, p := range t.Partitions {
		e.Partitions = append(e.Partitions, toPartition(p, alive))
	}
	return e
}

func toPartition(p api.PartitionMetadata, alive map[api.BrokerID]bool) kmsg.MetadataResponseTopicPartition {
	out := kmsg.NewMetadataResponseTopicPartition()
	out.Partition, out.Leader, out.LeaderEpoch = p.Partition, int32(p.Leader), p.LeaderEpoch
	if p.Leader == api.NoBroker || !alive[p.Leader] {
		out.Leader, out.ErrorCode = -1, errLeaderNotAvailable
	}
	out.Replicas, out.ISR, out.OfflineReplicas = replicaLists(p, alive)
	return out
}

// missingTopic says why nothing is told of a topic.
func missingTopic(t api.TopicMetadata, synced bool) int16 {
	if t.Denied {
		return errTopicAuthorizationFailed
	}
	return unknownTopic(t.Name, synced)
}

// unknownTopic says why a topic is not in the metadata: its name is not valid, it does not exist, or the metadata of
// this broker may be old (synced is false).
func unknownTopic(name string, synced bool) int16 {
	valid := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || slices.Contains([]rune("._-"), r)
	}
	if name == "" || name == "." || name == ".." || len(name) > 249 ||
		strings.ContainsFunc(name, func(r rune) bool { return !valid(r) }) {
		return errInvalidTopic
	}
	if !synced {
		return errLeaderNotAvailable
	}
	return errUnknownTopicOrPartition
}
