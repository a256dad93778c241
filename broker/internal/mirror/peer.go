package mirror

import (
	"context"
	"encoding/json"

	"github.com/flotilla-log/flotilla/broker/api"
)

// PeerTag is the tagged field of DescribeCluster in which Flotilla clusters exchange a PeerRequest and a PeerReply as
// JSON. Other Kafka brokers ignore it.
const PeerTag = 0x464c

// ClientID is the Kafka client ID of mirrors. A broker sends them batches exactly as they are stored.
const ClientID = "flotilla-mirror"

// MaxPeerRequestBytes bounds an encoded PeerRequest.
const MaxPeerRequestBytes = 4 << 20

// Peer is what a source does for a cluster that mirrors it.
type Peer interface {
	InspectMirrorSource(context.Context, InspectRequest) (PeerReply, error)
	SwitchMirrorSource(context.Context, SwitchRequest) (PeerReply, error)
}

// PeerRequest is a SwitchRequest, or else an InspectRequest.
type PeerRequest struct {
	Inspect InspectRequest
	Switch  *SwitchRequest
	// Schemas, if set, is a schemas.ExportRequest, and replaces Inspect.
	Schemas json.RawMessage `json:",omitempty"`
	// Export, if set, replaces Inspect.
	Export *ExportRequest `json:",omitempty"`
	// Secrets are those of Switch.Reverse.Source, whose own JSON has none.
	Secrets struct{ CA, Cert, Key, Password string }
}

// Encode returns the request with its secrets.
func (r PeerRequest) Encode() ([]byte, error) {
	if r.Switch != nil {
		s := &r.Switch.Reverse.Source
		r.Secrets.CA, r.Secrets.Cert, r.Secrets.Key, r.Secrets.Password = s.CA, s.Cert, s.Key, s.Password
	}
	return json.Marshal(r)
}

// DecodePeerRequest is the inverse of Encode.
func DecodePeerRequest(data []byte) (r PeerRequest, err error) {
	if len(data) > MaxPeerRequestBytes || json.Unmarshal(data, &r) != nil {
		return r, api.Errorf(api.CodeInvalidRequest, "a mirror request must be JSON of at most %d bytes", MaxPeerRequestBytes)
	}
	if r.Switch != nil {
		s := &r.Switch.Reverse.Source
		s.CA, s.Cert, s.Key, s.Password = r.Secrets.CA, r.Secrets.Cert, r.Secrets.Key, r.Secrets.Password
	}
	return r, nil
}

// InspectRequest asks where topics come from, and for their queue positions.
type InspectRequest struct {
	Topics []string
	// Tenants, unless it is empty, is a pattern for the tenants of PeerReply.TenantTopics, and replaces Topics.
	Tenants string `json:",omitempty"`
	// Lineage asks for PeerReply.RestoredFrom.
	Lineage bool `json:",omitempty"`
}

// Target is empty, because the request concerns the cluster.
func (InspectRequest) Target() string { return "" }

// The steps of a switchover at the source. Each may be repeated.
const (
	StepCheck   = "check"   // changes nothing
	StepDemote  = "demote"  // makes the topics read-only
	StepReverse = "reverse" // makes them mirrors
	StepCancel  = "cancel"  // makes them writable, and refuses later steps of the attempt
)

// SwitchRequest is one step of a switchover.
type SwitchRequest struct {
	Step                             string
	Attempt                          uint64 // grows with each switchover of the target
	SourceClusterID, TargetClusterID string
	Reverse                          CreateRequest
	Topics                           []TopicPair
	// ListUncopied asks for PeerReply.Uncopied.
	ListUncopied bool
	// Incarnations has those of the target's topics, by name.
	Incarnations map[string]int64
	// Copiers names the module.Copiers that the target runs.
	Copiers []string
	// CopiedGroups names, in StepReverse, the groups whose settings the target has copied. Older releases leave it nil.
	CopiedGroups []string `json:",omitempty"`
}

// Target names the link.
func (r SwitchRequest) Target() string { return r.Reverse.Name }

// TopicPair identifies a topic in both clusters, by their roles before the switchover.
type TopicPair struct {
	Name     string   `json:"name"`
	SourceID [16]byte `json:"source_id"`
	TargetID [16]byte `json:"target_id"`
}

// PeerReply answers a PeerRequest.
type PeerReply struct {
	// Upstream lists, for topics that are mirrors themselves, the clusters that their records pass.
	Upstream  map[string][]string
	Positions []QueuePosition
	// Subscriptions names the topics' subscriptions and share groups that have settings, with their owners or nil.
	Subscriptions map[string]*PushOwner
	// Configured names the other groups that have settings.
	Configured []string `json:",omitempty"`
	// TenantTopics has the stored names of tenants' topics, which Kafka's list of all topics leaves out.
	TenantTopics []string `json:",omitempty"`
	// RestoredFrom is the ID of the cluster from whose backup the source began, if any.
	RestoredFrom string `json:",omitempty"`
	// Incarnations has the api.TopicMetadata.Incarnation of each topic. Older releases leave it nil.
	Incarnations map[string]int64
	// SettingsDigest changes with the settings of any of the topics. If it is empty, they may have changed.
	SettingsDigest string `json:",omitempty"`
	// Ends has the end offsets after StepDemote, by topic and partition.
	Ends map[string][]int64
	// Pending says why Positions is incomplete or, after StepDemote, why the logs may still grow.
	Pending string
	// Uncopied describes the state that a switchover would drop, after StepCheck and together with Ends. It is nil, not
	// empty, if the source has not looked.
	Uncopied []string
	// Schemas is a schemas.Export.
	Schemas json.RawMessage `json:",omitempty"`
	// Copiers names the module.Copiers that the source answers. Exported is the reply of one.
	Copiers  []string `json:",omitempty"`
	Exported []byte   `json:",omitempty"`
}

// QueuePosition is a subscription's first unsettled message in a partition.
type QueuePosition struct {
	api.TopicPartition
	Subscription string
	Offset       int64
}

// PushOwner is the principal that set the endpoint of a push subscription.
type PushOwner struct {
	User, Host          string
	Registered, Deleted bool
}
