package metadata

import (
	"cmp"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// This file has the record of a recovery from a lost quorum, and its commands (feature.Recovery). Package
// internal/recovery describes the procedure.

const (
	// lostMax bounds State.Lost, and keptGroupsMax bounds State.KeptGroups. The oldest entries go first.
	lostMax       = 1000
	keptGroupsMax = 100_000
	// findingsMax and findingBytesMax bound Recovery.Findings.
	findingsMax     = 1000
	findingBytesMax = 1000
	// groupsSkipped is added to State.NextGroup when the metadata is forced. Committed offsets and transactions name
	// partitions by their groups, so a new partition must not get the group of one that the metadata has lost.
	groupsSkipped = 1 << 24
	// producersSkipped is added to State.NextProducerID, beyond the blocks that brokers can have taken unseen.
	producersSkipped = 1 << 32
)

// Member is one data directory of a broker.
type Member struct {
	Broker      api.BrokerID `json:"broker"`
	Incarnation string       `json:"incarnation"`
}

// Member returns the data directory that holds the replica.
func (r Replica) Member() Member {
	_, incarnation, _, _ := ParseServerID(r.ServerID)
	return Member{r.Broker, incarnation}
}

// Member returns the data directory that holds the member of the metadata group.
func (s Server) Member() Member {
	_, incarnation, _ := strings.Cut(string(s.ServerID), "-")
	return Member{s.Broker, incarnation}
}

// Member returns the data directory that is registered.
func (b *Broker) Member() Member { return Member{b.ID, b.Incarnation} }

// IsLost reports whether a recovery has banned a data directory.
func (s *State) IsLost(m Member) bool { return slices.Contains(s.Lost, m) }

// RecoveryPhase says how far a recovery has come.
type RecoveryPhase string

// The phases, in order.
const (
	// RecoveryStarted means that the lost brokers are banned and the metadata has a leader.
	RecoveryStarted RecoveryPhase = "started"
	// RecoveryReconciling means that the survivors are chosen. They take over, and dependent state is adapted.
	RecoveryReconciling RecoveryPhase = "reconciling"
	// RecoveryFinished means that only ordinary repair is left.
	RecoveryFinished RecoveryPhase = "finished"
)

// RecoveryAction is what a recovery does with a partition that has lost its majority.
type RecoveryAction string

// The actions.
const (
	// PartitionForced continues from the log of one survivor.
	PartitionForced RecoveryAction = "forced"
	// PartitionRecreated had no survivor, and continues with an empty log.
	PartitionRecreated RecoveryAction = "recreated"
	// PartitionOffline had no survivor, and stays without a leader.
	PartitionOffline RecoveryAction = "offline"
)

// Recovery is the record of the latest recovery. It is never changed, only replaced.
type Recovery struct {
	ID         string        `json:"id"`
	StartedMs  int64         `json:"started_ms"`
	FinishedMs int64         `json:"finished_ms,omitempty"`
	Phase      RecoveryPhase `json:"phase"`
	Lost       []Member      `json:"lost"`
	// Number counts the cluster's recoveries from 1.
	Number int64 `json:"number"`
	// RecreateEmpty allows PartitionRecreated.
	RecreateEmpty bool `json:"recreate_empty,omitempty"`
	// MetadataForced is set if the metadata had lost its majority, and so may lack the latest changes.
	MetadataForced bool `json:"metadata_forced,omitempty"`
	// EverForced is set if this recovery or an earlier one has forced the metadata.
	EverForced bool `json:"ever_forced,omitempty"`
	// MetadataSurvivor had the best copy of the metadata, whose log ended with MetadataIndex.
	MetadataSurvivor api.BrokerID `json:"metadata_survivor"`
	MetadataIndex    uint64       `json:"metadata_index"`
	// PreviousLevel is the cluster's feature level before the recovery.
	PreviousLevel feature.Level `json:"previous_level"`
	// FirstProducerID is the lowest producer ID that is allocated after the recovery.
	FirstProducerID int64 `json:"first_producer_id"`
	// Paused is Restored.Paused for a recovery.
	Paused bool `json:"paused,omitempty"`
	// Partitions are those that had lost their majority, sorted by group.
	Partitions []RecoveredPartition `json:"partitions,omitempty"`
	// Findings are sentences for the operator.
	Findings []string `json:"findings,omitempty"`
}

// RecoveredPartition is a partition that had lost its majority.
type RecoveredPartition struct {
	TP     api.TopicPartition `json:"tp"`
	Group  transport.GroupID  `json:"group"`
	Action RecoveryAction     `json:"action"`
	// Survivor becomes the only voter. It is zero for PartitionOffline. For PartitionRecreated, ForcePartitions names it.
	Survivor Replica `json:"survivor,omitzero"`
	// Term is that of the forced configuration. All later leader epochs are higher.
	Term uint64 `json:"term,omitempty"`
	// NextOffset is the end of the survivor's log.
	NextOffset int64 `json:"next_offset,omitempty"`
	// Behind is set if the survivor is known to have missed entries or a whole leadership.
	Behind bool `json:"behind,omitempty"`
	// Led is set if the survivor was the last leader that the survivors know of.
	Led bool `json:"led,omitempty"`
	// CorruptOn lists the survivors that have a corrupt copy.
	CorruptOn []api.BrokerID `json:"corrupt_on,omitempty"`
}

// Forced tells one replica of a partition to make itself the only voter, unless its log has reached Term.
type Forced struct {
	ServerID string `json:"server_id"`
	Term     uint64 `json:"term"`
	// Generation is the partition's last one before the recovery. Corrupt copies up to it stay on the disks.
	Generation int32 `json:"generation,omitempty"`
}

// Unfinished reports whether a recovery is under way. r may be nil.
func (r *Recovery) Unfinished() bool { return r != nil && r.Phase != RecoveryFinished }

// Find returns the entry of a partition, or nil. r may be nil.
func (r *Recovery) Find(group transport.GroupID) *RecoveredPartition {
	if r == nil {
		return nil
	}
	i, found := slices.BinarySearchFunc(r.Partitions, group,
		func(p RecoveredPartition, g transport.GroupID) int { return cmp.Compare(p.Group, g) })
	if !found {
		return nil
	}
	return &r.Partitions[i]
}

// Recovering reports whether an unfinished recovery has forced or recreated a partition.
func (s *State) Recovering(group transport.GroupID) bool {
	if !s.Recovery.Unfinished() {
		return false
	}
	p := s.Recovery.Find(group)
	return p != nil && p.Action != PartitionOffline
}

// BeginRecovery bans the lost brokers and starts the record. It raises the feature level to feature.Recovery, so the
// proposer must know that all other brokers support that level. It does nothing if the record has that ID. An
// unfinished recovery with another ID hands over what it has done.
type BeginRecovery struct {
	ID               string       `json:"id"`
	TimeMs           int64        `json:"time_ms"`
	Lost             []Member     `json:"lost"`
	RecreateEmpty    bool         `json:"recreate_empty,omitempty"`
	MetadataForced   bool         `json:"metadata_forced,omitempty"`
	MetadataSurvivor api.BrokerID `json:"metadata_survivor"`
	MetadataIndex    uint64       `json:"metadata_index"`
	// Unknown are groups of which survivors have replicas, and that the metadata has never assigned.
	Unknown []transport.GroupID `json:"unknown,omitempty"`
}

// ForcePartitions gives partitions to their survivors, and ends RecoveryStarted. It is skipped in any other phase.
type ForcePartitions struct {
	ID         string               `json:"id"`
	Partitions []RecoveredPartition `json:"partitions"`
}

// AddFindings adds the lines that Recovery.Findings lacks. It is skipped outside of RecoveryReconciling.
type AddFindings struct {
	ID       string   `json:"id"`
	Findings []string `json:"findings"`
}

// NewAddFindings returns the command with as much of the findings as the record can hold.
func NewAddFindings(id string, findings []string) *AddFindings {
	c := &AddFindings{ID: id}
	for _, line := range findings[:min(len(findings), findingsMax+1)] {
		c.Findings = append(c.Findings, strings.ToValidUTF8(line[:min(len(line), findingBytesMax)], ""))
	}
	return c
}

// FinishRecovery ends RecoveryReconciling. It is skipped in any other phase.
type FinishRecovery struct {
	ID     string `json:"id"`
	TimeMs int64  `json:"time_ms"`
}

func (*BeginRecovery) kind() string   { return "begin-recovery" }
func (*ForcePartitions) kind() string { return "force-partitions" }
func (*AddFindings) kind() string     { return "add-findings" }
func (*FinishRecovery) kind() string  { return "finish-recovery" }

func (*BeginRecovery) check(*State) error   { return nil }
func (*ForcePartitions) check(*State) error { return nil }
func (*AddFindings) check(*State) error     { return nil }
func (*FinishRecovery) check(*State) error  { return nil }

func (c *BeginRecovery) apply(ch *change) (Result, error) {
	old := ch.s.Recovery
	if old != nil && old.ID == c.ID {
		return Result{}, nil
	}
	r := &Recovery{ID: c.ID, StartedMs: c.TimeMs, Phase: RecoveryStarted, Lost: c.Lost, RecreateEmpty: c.RecreateEmpty,
		MetadataForced: c.MetadataForced, MetadataSurvivor: c.MetadataSurvivor, MetadataIndex: c.MetadataIndex,
		PreviousLevel: ch.s.Level, Paused: c.MetadataForced || old != nil && old.Paused}
	ch.s.NextProducerID = max(ch.s.NextProducerID+producersSkipped, c.TimeMs<<8)
	r.FirstProducerID, r.Number = ch.s.NextProducerID, 1
	r.EverForced = c.MetadataForced || old != nil && old.EverForced
	if old != nil {
		r.Number += old.Number
	}
	if old.Unfinished() {
		r.inherit(old)
	}
	ch.s.Recovery, ch.s.Level, ch.dirty = r, max(ch.s.Level, feature.Recovery), true
	for _, m := range c.Lost {
		ch.ban(m, c.TimeMs)
	}
	ch.keepGroups(c.Unknown)
	if c.MetadataForced {
		ch.s.NextGroup += groupsSkipped
		for name := range ch.old.AllTopics() {
			ch.pause(name)
		}
	}
	return Result{}, nil
}

// pause stops retention and expiry in a topic. A topic that is paused already keeps the time of that pause.
func (ch *change) pause(topic string) {
	if t := ch.ownTopic(topic); !t.PausedByRecovery {
		t.PausedByRecovery, t.PausedSinceMs = true, ch.s.Recovery.StartedMs
	}
}

// inherit takes over from a recovery that has not finished.
func (r *Recovery) inherit(old *Recovery) {
	r.Lost, r.Partitions, r.PreviousLevel = withMembers(old.Lost, r.Lost), old.Partitions, old.PreviousLevel
	r.Findings = old.Findings
	if old.MetadataForced && !r.MetadataForced {
		r.MetadataForced, r.MetadataSurvivor, r.MetadataIndex = true, old.MetadataSurvivor, old.MetadataIndex
	}
}

// withMembers returns a copy of list with the members that it lacks, and without the oldest beyond lostMax.
func withMembers(list, added []Member) []Member {
	out := slices.Clone(list)
	for _, m := range added {
		if !slices.Contains(out, m) {
			out = append(out, m)
		}
	}
	return out[max(0, len(out)-lostMax):]
}

// ban also decommissions the broker, so the controller replaces its replicas without waiting for it.
func (ch *change) ban(m Member, nowMs int64) {
	ch.s.Lost = withMembers(ch.s.Lost, []Member{m})
	if b := ch.s.Brokers[m.Broker]; b != nil && b.Member() == m {
		gone := *b
		gone.Draining, gone.AwaySinceMs = true, cmp.Or(b.AwaySinceMs, nowMs)
		ch.putBroker(&gone)
	}
}

// keepGroups takes groups out of use without letting them count as deleted.
func (ch *change) keepGroups(groups []transport.GroupID) {
	kept, next := slices.Clone(ch.s.KeptGroups), ch.s.NextGroup
	for _, g := range groups {
		if g >= next {
			kept = append(kept, g)
			ch.s.NextGroup = max(ch.s.NextGroup, g+1)
		}
	}
	slices.Sort(kept)
	kept = slices.Compact(kept)
	ch.s.KeptGroups = kept[max(0, len(kept)-keptGroupsMax):]
}

func (s *State) keeps(group transport.GroupID) bool {
	_, found := slices.BinarySearch(s.KeptGroups, group)
	return found
}

// inPhase returns a copy of the record that may be changed, or nil if the record has another ID or phase.
func (ch *change) inPhase(id string, phase RecoveryPhase) *Recovery {
	if r := ch.s.Recovery; r == nil || r.ID != id || r.Phase != phase {
		return nil
	}
	ch.s.Recovery, ch.dirty = new(*ch.s.Recovery), true
	return ch.s.Recovery
}

func (c *ForcePartitions) apply(ch *change) (Result, error) {
	r := ch.inPhase(c.ID, RecoveryStarted)
	if r == nil {
		return Result{Skipped: 1}, nil
	}
	var entries []RecoveredPartition
	for _, e := range c.Partitions {
		if p := ch.old.PartitionOf(e.Group); p != nil {
			entries = append(entries, ch.force(p, e))
		}
	}
	entries = append(entries, r.Partitions...) // the stable sort puts an inherited entry behind a new one
	slices.SortStableFunc(entries, func(a, b RecoveredPartition) int { return cmp.Compare(a.Group, b.Group) })
	r.Partitions = slices.CompactFunc(entries, func(a, b RecoveredPartition) bool { return a.Group == b.Group })
	r.Phase = RecoveryReconciling
	return Result{}, nil
}

// force makes the survivor the partition's only voter and preferred leader, and ends any move. The other desired
// replicas stay, also the lost ones, so that repair restores the replication factor.
func (ch *change) force(p *Partition, e RecoveredPartition) RecoveredPartition {
	e.TP = p.TP()
	if e.Action == PartitionOffline || ch.s.Brokers[e.Survivor.Broker] == nil {
		return RecoveredPartition{TP: e.TP, Group: e.Group, Action: PartitionOffline, CorruptOn: e.CorruptOn}
	}
	known := p.Known()
	p = ch.ownPartition(p)
	ch.pause(p.Topic)
	before := p.Generation
	if e.Action == PartitionRecreated {
		e.Survivor = ch.name(p, e.Survivor.Broker)
		p.RecreatedTerm = e.Term
	}
	_, _, generation, _ := ParseServerID(e.Survivor.ServerID)
	p.Generation = max(p.Generation, generation)
	p.Replicas, p.Voters = ch.s.withSurvivor(p.Replicas, e.Survivor), []Replica{e.Survivor}
	p.Former, p.Reassignment = ch.former(p, known), nil
	p.Leader, p.LeaderEpoch = api.NoBroker, int32(e.Term)
	p.Forced = &Forced{ServerID: e.Survivor.ServerID, Term: e.Term, Generation: before}
	p.Revision++
	p.dropQuarantines()
	return e
}

// withSurvivor puts the survivor first. It takes the place of the replica on its broker, else of a lost replica, else
// of the last one.
func (s *State) withSurvivor(desired []Replica, survivor Replica) []Replica {
	i := slices.IndexFunc(desired, func(r Replica) bool { return r.Broker == survivor.Broker })
	if i < 0 {
		i = slices.IndexFunc(desired, func(r Replica) bool { return s.IsLost(r.Member()) })
	}
	if i < 0 {
		i = len(desired) - 1
	}
	return slices.Concat([]Replica{survivor}, desired[:i], desired[i+1:])
}

func (c *AddFindings) apply(ch *change) (Result, error) {
	r := ch.inPhase(c.ID, RecoveryReconciling)
	if r == nil {
		return Result{Skipped: 1}, nil
	}
	r.Findings = slices.Clone(r.Findings)
	for _, line := range c.Findings {
		switch {
		case len(r.Findings) > findingsMax || slices.Contains(r.Findings, line):
		case len(r.Findings) == findingsMax:
			r.Findings = append(r.Findings, "further findings are not shown")
		default:
			r.Findings = append(r.Findings, line)
		}
	}
	return Result{}, nil
}

func (c *FinishRecovery) apply(ch *change) (Result, error) {
	r := ch.inPhase(c.ID, RecoveryReconciling)
	if r == nil {
		return Result{Skipped: 1}, nil
	}
	r.Phase, r.FinishedMs = RecoveryFinished, c.TimeMs
	return Result{}, nil
}
