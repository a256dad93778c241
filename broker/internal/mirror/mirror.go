// Package mirror declares the operations on mirror links for listeners.
package mirror

import (
	"context"
	"strings"
	"time"
)

// Admin manages mirror links, on any broker. An unknown link or a bad argument is api.CodeInvalidRequest. An operation
// that the state of the link or of its source does not allow is api.CodePolicyViolation.
type Admin interface {
	CreateMirror(context.Context, CreateRequest) (Status, error)
	// MirrorStatus describes one link, or all for an empty name.
	MirrorStatus(context.Context, Ref) ([]Status, error)
	PauseMirror(context.Context, Ref) (Status, error)
	// ResumeMirror also retries stopped partitions.
	ResumeMirror(context.Context, Ref) (Status, error)
	// PromoteMirror makes the link's topics writable. The result has the lag that was left. It is safe to repeat.
	PromoteMirror(context.Context, PromoteRequest) (Status, error)
	// DeleteMirror deletes a link and no topic. It refuses while the link has read-only topics.
	DeleteMirror(context.Context, Ref) (Status, error)
}

// Checker makes dry runs.
type Checker interface {
	// CheckPromotion says what PromoteMirror would lose at this moment. It promotes nothing.
	CheckPromotion(context.Context, PromoteRequest) (PromotionCheck, error)
}

// PromotionCheck is the result of a dry run.
type PromotionCheck struct {
	Status Status
	// Losses names the records and the state that the source has, and that this cluster would lack.
	Losses []string
	// Refusal is why the promotion would be refused, or empty.
	Refusal string
}

// Source says how to reach a cluster's Kafka listeners. Its JSON and its text contain no secrets.
type Source struct {
	Brokers            []string
	TLS                bool
	CA, Cert, Key      string `json:"-"` // PEM
	ServerName         string
	InsecureSkipVerify bool
	Mechanism          string // empty, PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512
	User               string
	Password           string `json:"-"`
}

func (s Source) String() string { return strings.Join(s.Brokers, ",") }

// Ref names a link.
type Ref struct{ Name string }

// CreateRequest describes a new link.
type CreateRequest struct {
	Name   string
	Source Source
	// Topics and Groups are RE2 patterns for whole names. An empty Groups matches all groups.
	Topics, Groups string
	ACLs           bool
	BytesPerSecond int64 // for the whole cluster; 0: no limit
	Options        Options
}

// Options selects what a link copies besides the state of its topics. See metadata.MirrorOptions.
type Options struct {
	Tenants                 string
	Users, Quotas, Settings bool
}

// PromoteRequest waits for a lag of 0, unless one of Force, Switchover and Cancel is set.
type PromoteRequest struct {
	Name string
	// Force promotes without contacting the source.
	Force bool
	// Switchover makes a Flotilla source read-only first, and a mirror of this cluster afterwards.
	Switchover bool
	// Cancel makes the source writable again after a switchover that failed before the promotion.
	Cancel bool
	// Reverse says how the source reaches this cluster after a switchover. Without Brokers, it gets this cluster's
	// advertised addresses. Its TLS options and its login default to those of a link that uses TLS.
	Reverse Source
	Timeout time.Duration // 0: a minute; at most an hour
	// AllowStateLoss lets a switchover proceed although the source has state that the mirror cannot copy.
	AllowStateLoss bool
}

// Target names the link.
func (r Ref) Target() string { return r.Name }

// Target names the link.
func (r CreateRequest) Target() string { return r.Name }

// Target names the link.
func (r PromoteRequest) Target() string { return r.Name }

// The states of a link.
const (
	Active    = "active"
	Paused    = "paused"
	Draining  = "draining"  // a switchover has begun; repeat or cancel it
	Canceling = "canceling" // the source may still be read-only; repeat the cancellation
	Reversing = "reversing" // promoted, but the source does not follow yet; repeat the switchover
	Demoted   = "demoted"   // this cluster is the read-only source of a switchover
	Promoted  = "promoted"
)

// Status describes a link. It contains no secrets.
type Status struct {
	Name, State     string
	Source          Source
	SourceClusterID string
	Topics, Groups  string
	ACLs            bool
	BytesPerSecond  int64
	Options         Options
	// LastSync is when topics, settings and offsets were last copied. Error says why the latest attempt failed.
	LastSync time.Time
	Error    string
	// Warnings name the topics, settings and groups that are not copied, with the reasons.
	Warnings   []string
	LagRecords int64         // the sum over Partitions
	Lag        time.Duration // the maximum over Partitions
	Partitions []PartitionStatus
}

// PartitionStatus describes one mirrored partition.
type PartitionStatus struct {
	Link, Topic    string
	Partition      int32
	End, SourceEnd int64 // -1: unknown
	LagRecords     int64
	Lag            time.Duration
	LastFetch      time.Time
	Bytes          int64  // copied by the present leader
	Stopped, Error string // Stopped lasts until the link is resumed, and Error is transient
}
