package tiering

import (
	"maps"
	"time"
)

// problemFor is how long a corrupt or missing object is reported after a read has met it.
const problemFor = 15 * time.Minute

type problem struct {
	err error
	at  time.Time
}

// PartitionStatus describes a tiered partition on its leader.
type PartitionStatus struct {
	Topic                                 string
	Partition                             int32
	LocalBytes, RemoteBytes, BacklogBytes int64
	// LastError is why the last upload or eviction failed, or else names an object that a recent read found corrupt or
	// missing. It is empty if there is no problem.
	LastError string
}

// Status describes the tiered partitions that this broker leads. s may be nil.
func (s *Service) Status() (list []PartitionStatus) {
	if s == nil {
		return nil
	}
	for _, p := range s.tiered() {
		r := p.Replica.RemoteStatus()
		list = append(list, PartitionStatus{Topic: p.Topic, Partition: p.Partition, LocalBytes: r.LocalBytes,
			RemoteBytes: r.RemoteBytes, BacklogBytes: r.BacklogBytes, LastError: s.lastError(p)})
	}
	return list
}

func (s *Service) lastError(p Partition) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.workers[p.Replica]; w != nil {
		if err := w.failure.Load(); err != nil {
			return (*err).Error()
		}
	}
	if found, ok := s.unreadable[p.id()]; ok {
		return found.err.Error()
	}
	return ""
}

func (s *Service) noteUnreadable(id partitionID, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.unreadable[id]; !known {
		s.cfg.Logger.Error("an archived object is corrupt or missing", "error", err)
	}
	s.unreadable[id] = problem{err, time.Now()}
}

// expireProblems needs mu.
func (s *Service) expireProblems() {
	maps.DeleteFunc(s.unreadable, func(_ partitionID, p problem) bool { return time.Since(p.at) > problemFor })
}
