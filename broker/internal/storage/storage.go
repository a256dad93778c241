// Package storage declares the operations on backups and the object store. Front ends call them with ops.Invoke.
package storage

import (
	"context"
	"time"
)

// Admin is implemented by the broker. proto/flotilla/v1/storage.proto documents the methods and fields.
type Admin interface {
	CreateBackup(context.Context, CreateRequest) (Backup, error)
	ListBackups(context.Context, struct{}) ([]Backup, error)
	VerifyBackup(context.Context, BackupID) (Backup, error)
	DeleteBackup(context.Context, BackupID) (struct{}, error)
	RestoreTopic(context.Context, RestoreRequest) (struct{}, error)
	ResumeRetention(context.Context, ResumeRequest) (struct{}, error)
	TakeOwnership(context.Context, struct{}) (struct{}, error)
	DescribeStorage(context.Context, struct{}) (Status, error)
	DescribeTopicStorage(ctx context.Context, topic string) (TopicStatus, error)
}

// Repairer has the full forms of two methods of Admin. Those are methods of the broker too, so their types cannot
// change.
type Repairer interface {
	// RestoreTopicFrom is RestoreTopic, and describes the backup that was used, with the gaps of that topic.
	RestoreTopicFrom(context.Context, RestoreRequest) (Backup, error)
	// TakeOwnershipWith is TakeOwnership with options.
	TakeOwnershipWith(context.Context, OwnershipRequest) (struct{}, error)
}

// BackupID names a backup.
type BackupID string

// CreateRequest asks for a backup.
type CreateRequest struct{ Full bool }

// RestoreRequest creates NewTopic from the Topic of a backup.
type RestoreRequest struct{ Backup, Topic, NewTopic string }

// OwnershipRequest has Force set to accept a store that lacks the cluster's objects.
type OwnershipRequest struct{ Force bool }

// ResumeRequest names a topic, or none for the whole cluster.
type ResumeRequest struct{ Topic string }

// Backup describes a backup.
type Backup struct {
	ID, ClusterID        string
	Time                 time.Time
	Topics, Partitions   int
	Bytes, UploadedBytes int64
	Pause                time.Duration
	Scheduled            bool
	// Problem is set if the manifest cannot be read.
	Problem string
	// Gaps names the records that the backup lacks, one range per line. It is empty if the backup is complete.
	Gaps string
}

// Sizes count one replica of each tiered partition. Data can be in both tiers.
type Sizes struct{ LocalBytes, RemoteBytes, BacklogBytes int64 }

// Add adds other to s.
func (s *Sizes) Add(other Sizes) {
	s.LocalBytes += other.LocalBytes
	s.RemoteBytes += other.RemoteBytes
	s.BacklogBytes += other.BacklogBytes
}

// Status describes the cluster's use of the object store.
type Status struct {
	InUse bool
	Sizes
	LastBackupMs int64 // 0: there is none
}

// TopicStatus has the tiered partitions of a topic whose leaders answered.
type TopicStatus struct {
	Partitions      map[int32]Sizes
	RetentionPaused bool
}
