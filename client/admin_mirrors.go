package client

import (
	"cmp"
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
	Options        MirrorOptions
}

// MirrorOptions selects what a mirror copies from a Flotilla source besides the state of its topics. Tenants and Users
// need a super user at the source.
type MirrorOptions struct {
	// Tenants is an RE2 pattern for whole names, and an empty one matches none. A tenant is copied with its users, ACLs,
	// quotas and schemas, and with those of its topics and groups that match the mirror's patterns.
	Tenants string
	// Users copies the users of the default tenant with their credentials, and all of its ACLs.
	Users bool
	// Quotas copies those of the default tenant.
	Quotas bool
	// Settings copies the cluster-wide settings that concern clients.
	Settings bool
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
	// AllowStateLoss lets a switchover proceed although the source has state that the mirror cannot copy.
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
	Options         MirrorOptions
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
	o := m.GetOptions()
	out.Options = MirrorOptions{o.GetTenants(), o.GetUsers(), o.GetQuotas(), o.GetSettings()}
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

// readyForMirrors finds a ready broker within the request timeout.
func (a *Admin) readyForMirrors(ctx context.Context, op string) (ready *conn, _ error) {
	err := a.client.callAny(ctx, op, func(ctx context.Context, cn *conn) error {
		ready = cn
		_, err := pb.NewMirrorsClient(cn.cc).MirrorStatus(ctx, &pb.MirrorStatusRequest{})
		return err
	})
	return ready, err
}

// changeMirror makes one attempt at a ready broker, which only ctx bounds.
func changeMirror[Q any](
	ctx context.Context, a *Admin, op string,
	method func(pb.MirrorsClient, context.Context, Q, ...grpc.CallOption) (*pb.Mirror, error), q Q,
) (Mirror, error) {
	cn, err := a.readyForMirrors(ctx, op)
	if err != nil {
		return Mirror{}, err
	}
	m, err := method(pb.NewMirrorsClient(cn.cc), ctx, q)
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
	o := s.Options
	m, err := changeMirror(ctx, a, "CreateMirror", pb.MirrorsClient.CreateMirror, &pb.CreateMirrorRequest{
		Name: s.Name, Source: s.Source.proto(), Topics: s.Topics, Groups: s.Groups, Acls: s.ACLs,
		BytesPerSecond: s.BytesPerSecond,
		Options:        &pb.MirrorOptions{Tenants: o.Tenants, Users: o.Users, Quotas: o.Quotas, Settings: o.Settings},
	})
	if err == nil && m.Options != o {
		return m, fmt.Errorf("mirror %q was created without its options, which the broker's release does not have", s.Name)
	}
	return m, err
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
	return changeMirror(ctx, a, "PromoteMirror", pb.MirrorsClient.PromoteMirror, o.proto(name))
}

func (o PromoteOptions) proto(name string) *pb.PromoteMirrorRequest {
	return &pb.PromoteMirrorRequest{
		Name: name, Force: o.Force, Switchover: o.Switchover, Cancel: o.Cancel, Reverse: o.Reverse.proto(),
		AllowStateLoss: o.AllowStateLoss,
		TimeoutMs:      int32(max(math.MinInt32, min(o.Timeout.Milliseconds(), math.MaxInt32))),
	}
}

// PromotionCheck is the result of CheckPromotion.
type PromotionCheck struct {
	Mirror Mirror
	// Losses names the records and the state that the source has, and that this cluster would lack.
	Losses []string
	// Refusal is why the promotion would be refused, or empty.
	Refusal string
}

// CheckPromotion says what PromoteMirror would lose at this moment. It promotes nothing.
func (a *Admin) CheckPromotion(ctx context.Context, name string, o PromoteOptions) (PromotionCheck, error) {
	const op = "CheckPromotion"
	cn, err := a.readyForMirrors(ctx, op)
	if err != nil {
		return PromotionCheck{}, err
	}
	r, err := pb.NewMirrorChecksClient(cn.cc).CheckPromotion(ctx, &pb.CheckPromotionRequest{Promotion: o.proto(name)})
	if err != nil {
		return PromotionCheck{}, toError(ctx, op, err)
	}
	return PromotionCheck{Mirror: mirrorFrom(cmp.Or(r.Mirror, &pb.Mirror{})), Losses: r.Losses, Refusal: r.Refusal}, nil
}

// DeleteMirror deletes a mirror that has no read-only topics, and returns its last status. It deletes no topic.
func (a *Admin) DeleteMirror(ctx context.Context, name string) (Mirror, error) {
	return changeMirror(ctx, a, "DeleteMirror", pb.MirrorsClient.DeleteMirror, &pb.DeleteMirrorRequest{Name: name})
}
