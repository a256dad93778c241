package fetcher

import (
	"errors"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/proto/record"
)

// fetchSession is a poller's side of a fetch session (KIP-227). A request names only the partitions whose positions
// have changed, and the response only those with news, so idle partitions cost neither cluster anything. A source may
// decline the session. Every fetch then names all partitions. A nil fetchSession asks for none.
type fetchSession struct {
	id, epoch int32 // an epoch of 0 begins a session, and ends that of id
	maxBytes  int32 // of each partition
	fetches   uint64
	members   map[partitionName]*member
}

type partitionName struct {
	topic     string
	partition int32
}

func (p position) name() partitionName { return partitionName{p.topic, p.partition} }

// member is what the source knows of a partition, and has said of it.
type member struct {
	position
	fetch      uint64 // the last one that has asked for it
	answered   bool
	start, end record.Offset
}

// begin sets the session's fields of a request, and returns the positions that it has to name.
func (s *fetchSession) begin(req *kmsg.FetchRequest, positions []position, maxBytes int32) (named []position) {
	if s == nil {
		req.SessionEpoch = -1
		return positions
	}
	recreated := slices.ContainsFunc(positions, func(p position) bool {
		m := s.members[p.name()]
		return m != nil && m.id != p.id
	})
	if s.epoch == 0 || recreated {
		s.epoch, s.members = 0, make(map[partitionName]*member, len(positions))
	}
	req.SessionID, req.SessionEpoch = s.id, s.epoch
	s.fetches++
	for _, p := range positions {
		m := s.members[p.name()]
		if m == nil || m.position != p || maxBytes != s.maxBytes {
			named = append(named, p)
		}
		if m == nil {
			m = &member{}
			s.members[p.name()] = m
		}
		m.position, m.fetch = p, s.fetches
	}
	s.maxBytes = maxBytes
	if len(s.members) > len(positions) {
		req.ForgottenTopics = s.forget()
	}
	return named
}

// forget removes the members that the current fetch leaves out.
func (s *fetchSession) forget() (topics []kmsg.FetchRequestForgottenTopic) {
	for name, m := range s.members {
		if m.fetch != s.fetches {
			delete(s.members, name)
			topics = append(topics,
				kmsg.FetchRequestForgottenTopic{Topic: m.topic, TopicID: m.id, Partitions: []int32{m.partition}})
		}
	}
	return topics
}

// end follows a request. It reports whether the partitions that the response omits are unchanged. The loss of a session
// is no failure of its partitions, so that error becomes errUnanswered.
func (s *fetchSession) end(resp *kmsg.FetchResponse, err error) (unchanged bool, _ error) {
	if s == nil {
		return false, err
	}
	if err != nil {
		s.epoch = 0
		lost := errors.Is(err, kerr.FetchSessionIDNotFound) || errors.Is(err, kerr.InvalidFetchSessionEpoch) ||
			errors.Is(err, kerr.FetchSessionTopicIDError)
		if lost {
			return false, errUnanswered
		}
		return false, err
	}
	incremental, throttled := s.epoch > 0, resp.ThrottleMillis > 0 && len(resp.Topics) == 0
	s.id, s.epoch = resp.SessionID, s.epoch%math.MaxInt32+1
	if s.id == 0 {
		s.epoch = 0
		return false, nil
	}
	return incremental && !throttled, nil
}

// remember keeps what a response has said of a partition.
func (s *fetchSession) remember(p position, c *chunk) {
	if s != nil {
		m := s.members[p.name()]
		m.answered, m.start, m.end = c.err == nil, c.start, c.end
	}
}

// repeat returns the last answer for a partition, without its batches.
func (s *fetchSession) repeat(p position) chunk {
	m := s.members[p.name()]
	if !m.answered {
		return chunk{err: errUnanswered}
	}
	return chunk{sample: sample{end: m.end}, start: m.start}
}
