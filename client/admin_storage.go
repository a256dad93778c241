package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// LatestBackup stands for the ID of the cluster's newest backup. In a restored cluster that has taken none, it is the
// backup that the cluster began from. LatestBackup + ":" + a cluster's ID is the newest backup of that cluster.
const LatestBackup = "latest"

// backupCoordinatorsMax is how many brokers CreateBackup asks in turn, if each is lost during the backup.
const backupCoordinatorsMax = 3

// Backup describes a backup in the object store.
type Backup struct {
	ID, ClusterID      string
	Time               time.Time
	Topics, Partitions int
	// Bytes is what a restore reads. UploadedBytes is the part that this backup added to the store.
	Bytes, UploadedBytes int64
	// Pause is how long transaction commits waited.
	Pause     time.Duration
	Scheduled bool
	// Problem is set if the manifest cannot be read.
	Problem string
	// Gaps names the records that the backup lacks, one range per line. It is empty if the backup is complete.
	Gaps string
}

// BackupOptions are those of CreateBackup.
type BackupOptions struct {
	// Full reuses nothing that earlier backups uploaded.
	Full bool
}

// TierSizes count one replica of each tiered partition. Data can be in both tiers. The backlog is not uploaded yet.
type TierSizes struct{ LocalBytes, RemoteBytes, BacklogBytes int64 }

// StorageStatus describes a cluster's use of its object store.
type StorageStatus struct {
	InUse bool
	TierSizes
	// LastBackup is zero if there is none.
	LastBackup time.Time
}

// TopicStorage has the tiered partitions of a topic whose leaders answered.
type TopicStorage struct {
	Partitions map[int32]TierSizes
	// RetentionPaused is true from a restore until ResumeRetention.
	RetentionPaused bool
}

type storageMethod[Q, R any] func(pb.StorageClient, context.Context, Q, ...grpc.CallOption) (R, error)

func storageCall[Q, R any](ctx context.Context, a *Admin, op string, method storageMethod[Q, R], q Q) (R, error) {
	return admin(ctx, a, op, q, func(cn *conn, ctx context.Context, q Q) (R, error) {
		return method(pb.NewStorageClient(cn.cc), ctx, q)
	})
}

// longStorageCall finds a ready broker within the request timeout. It then makes one attempt, which only ctx bounds.
func longStorageCall[Q, R any](
	ctx context.Context, a *Admin, op string, method storageMethod[Q, R], q Q,
) (r R, err error) {
	var broker pb.StorageClient
	err = a.client.callAny(ctx, op, func(ctx context.Context, cn *conn) error {
		broker = pb.NewStorageClient(cn.cc)
		_, err := broker.DescribeStorage(ctx, &pb.DescribeStorageRequest{})
		return err
	})
	if err != nil {
		return r, err
	}
	r, err = method(broker, ctx, q)
	return r, toError(ctx, op, err)
}

// longStorageChange is longStorageCall for a call that may have had an effect although it failed.
func longStorageChange[Q, R any](ctx context.Context, a *Admin, op string, method storageMethod[Q, R], q Q) (R, error) {
	call := func(c pb.StorageClient, ctx context.Context, q Q, _ ...grpc.CallOption) (R, error) {
		r, err := method(c, ctx, q)
		if err = toError(ctx, op, err); err != nil && outcomeUnknown(err) {
			err = fmt.Errorf("%w: %w", err, ErrOutcomeUnknown)
		}
		return r, err
	}
	return longStorageCall(ctx, a, op, call, q)
}

func backupFrom(b *pb.Backup) Backup {
	if b == nil {
		return Backup{}
	}
	return Backup{
		ID: b.Id, ClusterID: b.ClusterId, Time: time.UnixMilli(b.TimeMs), Topics: int(b.Topics),
		Partitions: int(b.Partitions), Bytes: b.SizeBytes, UploadedBytes: b.UploadedBytes,
		Pause: time.Duration(b.PauseMicros) * time.Microsecond, Scheduled: b.Scheduled, Problem: b.Problem,
		Gaps: b.Gaps,
	}
}

// CreateBackup takes a consistent backup of the cluster. Like the other calls on backups, it is not bounded by the
// request timeout. If the broker that coordinates the backup is lost, another one repeats it, which can leave two
// backups. After ErrOutcomeUnknown, the backup may exist. Check Backup.Gaps.
func (a *Admin) CreateBackup(ctx context.Context, opts BackupOptions) (Backup, error) {
	var lost error // of the last coordinator
	for range backupCoordinatorsMax {
		b, err := longStorageChange(ctx, a, "CreateBackup", pb.StorageClient.CreateBackup,
			&pb.CreateBackupRequest{Full: opts.Full})
		switch {
		case err != nil && lost != nil && !errors.Is(err, ErrOutcomeUnknown):
			return Backup{}, errors.Join(err, lost)
		case ctx.Err() != nil || !coordinatorLost(err):
			return backupFrom(b), err
		}
		lost = err
	}
	return Backup{}, lost
}

// coordinatorLost reports whether a broker got a request, and then stopped or became unreachable.
func coordinatorLost(err error) bool {
	return errors.Is(err, ErrOutcomeUnknown) && (CodeOf(err) == CodeUnavailable || CodeOf(err) == CodeShuttingDown)
}

// ListBackups lists the backups of all clusters in the store, oldest first.
func (a *Admin) ListBackups(ctx context.Context) (list []Backup, _ error) {
	r, err := longStorageCall(ctx, a, "ListBackups", pb.StorageClient.ListBackups, &pb.ListBackupsRequest{})
	for _, b := range r.GetBackups() {
		list = append(list, backupFrom(b))
	}
	return list, err
}

// VerifyBackup has a broker read all objects of a backup. The error names a missing or corrupt one.
func (a *Admin) VerifyBackup(ctx context.Context, id string) (Backup, error) {
	b, err := longStorageCall(ctx, a, "VerifyBackup", pb.StorageClient.VerifyBackup, &pb.VerifyBackupRequest{Id: id})
	return backupFrom(b), err
}

// DeleteBackup deletes a backup of this cluster. It does not accept LatestBackup.
func (a *Admin) DeleteBackup(ctx context.Context, id string) error {
	_, err := longStorageChange(ctx, a, "DeleteBackup", pb.StorageClient.DeleteBackup, &pb.DeleteBackupRequest{Id: id})
	return err
}

// RestoreTopic creates newTopic from a topic in a backup. Its retention is paused until ResumeRetention.
func (a *Admin) RestoreTopic(ctx context.Context, backupID, topic, newTopic string) error {
	_, err := a.RestoreTopicFrom(ctx, backupID, topic, newTopic)
	return err
}

// RestoreTopicFrom is RestoreTopic, and describes the backup that was used, with the gaps of that topic. The
// description is empty if the broker is of an older release.
func (a *Admin) RestoreTopicFrom(ctx context.Context, backupID, topic, newTopic string) (Backup, error) {
	r, err := longStorageChange(ctx, a, "RestoreTopic", pb.StorageClient.RestoreTopic,
		&pb.RestoreTopicRequest{BackupId: backupID, Topic: topic, NewTopic: newTopic})
	return backupFrom(r.GetBackup()), err
}

// ResumeRetention ends the pause that follows a restore. An empty topic resumes retention and expiry everywhere.
func (a *Admin) ResumeRetention(ctx context.Context, topic string) error {
	_, err := storageCall(ctx, a, "ResumeRetention", pb.StorageClient.ResumeRetention,
		&pb.ResumeRetentionRequest{Topic: topic})
	return err
}

// TakeOwnership lets a fenced cluster write to its object store again, and fences the previous owner. It is refused
// while the store lacks the cluster's tiered objects or backups.
func (a *Admin) TakeOwnership(ctx context.Context) error {
	_, err := longStorageChange(ctx, a, "TakeOwnership", pb.StorageClient.TakeOwnership, &pb.TakeOwnershipRequest{})
	return err
}

// ForceOwnership is TakeOwnership for a store that has lost the cluster's objects.
func (a *Admin) ForceOwnership(ctx context.Context) error {
	_, err := longStorageChange(ctx, a, "TakeOwnership", pb.StorageClient.TakeOwnership,
		&pb.TakeOwnershipRequest{Force: true})
	return err
}

// DescribeStorage reports the totals of tiered topics, and the last backup.
func (a *Admin) DescribeStorage(ctx context.Context) (StorageStatus, error) {
	r, err := storageCall(ctx, a, "DescribeStorage", emptyIfOlder(pb.StorageClient.DescribeStorage),
		&pb.DescribeStorageRequest{})
	s := StorageStatus{InUse: r.GetInUse(), TierSizes: tierSizesFrom(r.GetSizes())}
	if ms := r.GetLastBackupMs(); ms != 0 {
		s.LastBackup = time.UnixMilli(ms)
	}
	return s, err
}

// DescribeTopicStorage reports the sizes of a topic's partitions in both tiers.
func (a *Admin) DescribeTopicStorage(ctx context.Context, topic string) (TopicStorage, error) {
	r, err := storageCall(ctx, a, "DescribeTopicStorage", emptyIfOlder(pb.StorageClient.DescribeTopicStorage),
		&pb.DescribeTopicStorageRequest{Topic: topic})
	s := TopicStorage{Partitions: map[int32]TierSizes{}, RetentionPaused: r.GetRetentionPaused()}
	for p, sizes := range r.GetPartitions() {
		s.Partitions[p] = tierSizesFrom(sizes)
	}
	return s, err
}

// emptyIfOlder gives an empty response for a broker without the service, whose cluster cannot use an object store.
func emptyIfOlder[Q, R any](method storageMethod[Q, R]) storageMethod[Q, R] {
	return func(c pb.StorageClient, ctx context.Context, q Q, opts ...grpc.CallOption) (R, error) {
		r, err := method(c, ctx, q, opts...)
		if status.Code(err) == codes.Unimplemented {
			err = nil
		}
		return r, err
	}
}

func tierSizesFrom(s *pb.TierSizes) TierSizes {
	return TierSizes{s.GetLocalBytes(), s.GetRemoteBytes(), s.GetBacklogBytes()}
}
