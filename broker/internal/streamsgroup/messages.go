package streamsgroup

import (
	"cmp"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Task is one partition of a subtopology.
type Task struct {
	Subtopology string
	Partition   int32
}

// Compare orders tasks by subtopology and partition.
func (t Task) Compare(u Task) int {
	return cmp.Or(cmp.Compare(t.Subtopology, u.Subtopology), cmp.Compare(t.Partition, u.Partition))
}

// Assignment is the tasks of one member.
type Assignment struct{ Active, Standby []Task }

// TaskOffset is the sum of a task's offsets in its changelogs.
type TaskOffset struct {
	Task
	Offset int64
}

// Pair is a setting of a topic, or a tag of a client.
type Pair struct{ Key, Value string }

// Endpoint is where a process answers interactive queries. The zero value stands for none.
type Endpoint struct {
	Host string
	Port uint16
}

// Profile is what a member has reported about itself.
type Profile struct {
	TopologyEpoch int32
	// Process is shared by the members that are threads of one instance of the application.
	Process  string
	Endpoint Endpoint
	Tags     []Pair
	// Offsets tell for which tasks the member has local state, and how recent that is.
	Offsets, EndOffsets []TaskOffset
}

// Heartbeat joins a group, stays in it or leaves it. A nil field means that the value has not changed.
type Heartbeat struct {
	// Generation is the member epoch. 0 joins, -1 leaves, and with -2 a static member leaves until it restarts.
	api.MemberRef
	ClientID, ClientHost, Rack string
	RebalanceTimeout           time.Duration // negative: unchanged
	Topology                   *Topology     // only when joining
	Owned                      *Assignment
	Process                    *string
	Endpoint                   *Endpoint
	Tags                       []Pair
	Offsets, EndOffsets        []TaskOffset
	// EndpointEpoch is that of the last Reply.
	EndpointEpoch int32
	// Shutdown asks all members to stop.
	Shutdown bool
}

// Target names the resource for ACLs.
func (h Heartbeat) Target() string { return h.Group }

// Translate implements tenancy.Translatable.
func (h *Heartbeat) Translate(t *tenancy.Translator) {
	t.Name(&h.Group)
	if h.Topology != nil {
		topology := *h.Topology
		topology.Translate(t)
		h.Topology = &topology
	}
}

// StatusCode has the values of Kafka's protocol.
type StatusCode int8

// The status codes.
const (
	StaleTopology StatusCode = iota
	MissingSourceTopics
	IncorrectlyPartitioned
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
	MissingClientTags
)

// Status is a condition that each reply repeats for as long as it lasts.
type Status struct {
	Code   StatusCode
	Detail string
}

// Reply answers a Heartbeat.
type Reply struct {
	MemberID string
	Epoch    int32
	// Interval is the time until the next heartbeat, and OffsetInterval that between two reports of task offsets.
	Interval, OffsetInterval time.Duration
	RecoveryLag              int64 // in offsets
	Statuses                 []Status
	Assignment               *Assignment // nil: unchanged
	EndpointEpoch            int32
	Hosts                    []Host // nil: unchanged
	// Missing are the internal topics that must be created before any task is assigned.
	Missing []InternalTopic
}

// Translate implements tenancy.Translatable.
func (r *Reply) Translate(t *tenancy.Translator) {
	tenancy.TranslateEach(t, &r.Statuses, func(s *Status) { t.Text(&s.Detail) })
	tenancy.TranslateList(t, &r.Missing)
	topic := func(p *TopicPartitions) { t.Name(&p.Topic) }
	tenancy.TranslateEach(t, &r.Hosts, func(h *Host) {
		tenancy.TranslateEach(t, &h.Active, topic)
		tenancy.TranslateEach(t, &h.Standby, topic)
	})
}

// Host is the endpoint of one member, with the input partitions of the member's tasks.
type Host struct {
	Endpoint        Endpoint
	Active, Standby []TopicPartitions
}

// TopicPartitions are some partitions of a topic.
type TopicPartitions struct {
	Topic      string
	Partitions []int32
}

// Description is a streams group as operators see it.
type Description struct {
	State              string
	Epoch, TargetEpoch int32
	// Topology has the partition counts of the internal topics, if they could be derived.
	Topology Topology
	Members  []Member
}

// Translate implements tenancy.Translatable.
func (d *Description) Translate(t *tenancy.Translator) { d.Topology.Translate(t) }

// Member is one member in a Description.
type Member struct {
	MemberID, InstanceID       string
	ClientID, ClientHost, Rack string
	Epoch                      int32
	Profile                    Profile
	Assignment, Target         Assignment
}
