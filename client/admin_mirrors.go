package client

import (
	"context"
	"fmt"
	"math"
	"time"

	"google.golang.org/grpc"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// MirrorSource says how brokers reach another cluster's Kafka listeners.
type MirrorSource struct {
	Brokers        []string
	TLS            bool
	CA, Cert, Key  string // PEM; without CA, the brokers use their system's roots
	ServerName     string
	Mechanism      string // empty, PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512
	User, Password string
}

// MirrorSpec describes a new mirror.
type MirrorSpec struct {
	Name   string
	Source MirrorSource
	// Topics and Groups are RE2 patterns for whole names. An empty Groups matches all groups.
	Topics, Groups string
	ACLs           bool
	BytesPerSecond int64 // for the whole cluster; 0: no limit
}

// PromoteOptions takes at most one of Force, Switchover and Cancel. Without them, a promotion waits for a lag of 0.
type PromoteOptions struct {
	// Force promotes without contacting the source, and loses the lag.
	Force bool
	// Switchover makes a Flotilla source read-only first, and a mirror of this cluster afterwards.
	Switchover bool
	// Cancel makes the source writable again after a switchover that failed before the promotion.
	Cancel bool
	// Reverse says how the source reaches this cluster after a switchover. The default is this cluster's advertised
	// addresses, with the mirror's TLS and SASL options.
	Reverse MirrorSource
	Timeout time.Duration // 0: a minute; at most an hour
	// AllowStateLoss lets a switchover proceed although the source has state that mirrors do not copy.
	AllowStateLoss bool
}

// Mirror is the status of a mirror.
type Mirror struct {
	Name string
	// State is active, paused, draining, canceling, reversing, demoted or promoted.
	State           string
	SourceBrokers   []string
	SourceClusterID string
	Topics, Groups  string
	ACLs            bool
	BytesPerSecond  int64
	// LastSync is when topics, settings and offsets were last copied. Error says why the latest attempt failed.
	LastSync   time.Time
	Error      string
	Warnings   []string      // what is not copied, and why
	LagRecords int64         // the sum over Partitions
	Lag        time.Duration // the maximum over Partitions
	Partitions []MirrorPartition
}

// MirrorPartition is the status of a mirrored partition.
type MirrorPartition struct {
	Topic          string
	Partition      int32
	End, SourceEnd int64 // -1: unknown
	LagRecords     int64
	Lag            time.Duration
	Stopped        string // why the partition needs an operator
	Error          string // a failure that the broker retries
}

func (s MirrorSource) proto() *pb.MirrorSource {
	return &pb.MirrorSource{
		Brokers: s.Brokers, Tls: s.TLS, CaPem: s.CA, CertPem: s.Cert, KeyPem: s.Key, ServerName: s.ServerName,
		Mechanism: s.Mechanism, User: s.User, Password: s.Password,
	}
}

func mirrorFrom(m *pb.Mirror) Mirror {
	out := Mirror{
		Name: m.Name, State: m.State, SourceBrokers: m.SourceBrokers, SourceClusterID: m.SourceClusterId,
		Topics: m.Topics, Groups: m.Groups, ACLs: m.Acls, BytesPerSecond: m.BytesPerSecond, Error: m.Error,
		Warnings: m.Warnings, LagRecords: m.LagRecords, Lag: time.Duration(m.LagMs) * time.Millisecond,
	}
	if m.LastSyncMs != 0 {
		out.LastSync = time.UnixMilli(m.LastSyncMs)
	}
	for _, p := range m.Partitions {
		out.Partitions = append(out.Partitions, MirrorPartition{
			Topic: p.Topic, Partition: p.Partition, End: p.End, SourceEnd: p.SourceEnd, LagRecords: p.LagRecords,
			Lag: time.Duration(p.LagMs) * time.Millisecond, Stopped: p.Stopped, Error: p.Error,
		})
	}
	return out
}

// changeMirror finds a ready broker within the request timeout. It then makes one attempt, which only ctx bounds.
func changeMirror[Q any](
	ctx context.Context, a *Admin, op string,
	method func(pb.MirrorsClient, context.Context, Q, ...grpc.CallOption) (*pb.Mirror, error), q Q,
) (Mirror, error) {
	var broker pb.MirrorsClient
	err := a.client.callAny(ctx, op, func(ctx context.Context, cn *conn) error {
		broker = pb.NewMirrorsClient(cn.cc)
		_, err := broker.MirrorStatus(ctx, &pb.MirrorStatusRequest{})
		return err
	})
	if err != nil {
		return Mirror{}, err
	}
	m, err := method(broker, ctx, q)
	if err == nil {
		return mirrorFrom(m), nil
	}
	if err = toError(ctx, op, err); outcomeUnknown(err) {
		err = fmt.Errorf("%w: %w", err, ErrOutcomeUnknown)
	}
	return Mirror{}, err
}

// CreateMirror starts to copy topics from another cluster. Like the other changes of mirrors, it is not bounded by the
// request timeout and is not retried. After ErrOutcomeUnknown, check MirrorStatus.
func (a *Admin) CreateMirror(ctx context.Context, s MirrorSpec) (Mirror, error) {
	return changeMirror(ctx, a, "CreateMirror", pb.MirrorsClient.CreateMirror, &pb.CreateMirrorRequest{
		Name: s.Name, Source: s.Source.proto(), Topics: s.Topics, Groups: s.Groups, Acls: s.ACLs,
		BytesPerSecond: s.BytesPerSecond,
	})
}

// MirrorStatus describes one mirror, or all for an empty name.
func (a *Admin) MirrorStatus(ctx context.Context, name string) (list []Mirror, _ error) {
	r, err := admin(ctx, a, "MirrorStatus", &pb.MirrorStatusRequest{Name: name},
		func(cn *conn, ctx context.Context, q *pb.MirrorStatusRequest) (*pb.MirrorStatusResponse, error) {
			return pb.NewMirrorsClient(cn.cc).MirrorStatus(ctx, q)
		})
	for _, m := range r.GetMirrors() {
		list = append(list, mirrorFrom(m))
	}
	return list, err
}

// PauseMirror stops copying. The topics stay read-only.
func (a *Admin) PauseMirror(ctx context.Context, name string) (Mirror, error) {
	return changeMirror(ctx, a, "PauseMirror", pb.MirrorsClient.PauseMirror, &pb.PauseMirrorRequest{Name: name})
}

// ResumeMirror ends a pause, and retries stopped partitions.
func (a *Admin) ResumeMirror(ctx context.Context, name string) (Mirror, error) {
	return changeMirror(ctx, a, "ResumeMirror", pb.MirrorsClient.ResumeMirror, &pb.ResumeMirrorRequest{Name: name})
}

// PromoteMirror makes a mirror's topics writable. The result has the lag that was left. It is safe to repeat.
func (a *Admin) PromoteMirror(ctx context.Context, name string, o PromoteOptions) (Mirror, error) {
	return changeMirror(ctx, a, "PromoteMirror", pb.MirrorsClient.PromoteMirror, &pb.PromoteMirrorRequest{
		Name: name, Force: o.Force, Switchover: o.Switchover, Cancel: o.Cancel, Reverse: o.Reverse.proto(),
		AllowStateLoss: o.AllowStateLoss,
		TimeoutMs:      int32(max(math.MinInt32, min(o.Timeout.Milliseconds(), math.MaxInt32))),
	})
}

// DeleteMirror deletes a mirror that has no read-only topics, and returns its last status. It deletes no topic.
func (a *Admin) DeleteMirror(ctx context.Context, name string) (Mirror, error) {
	return changeMirror(ctx, a, "DeleteMirror", pb.MirrorsClient.DeleteMirror, &pb.DeleteMirrorRequest{Name: name})
}
