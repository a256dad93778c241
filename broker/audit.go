package broker

import (
	"context"
	"path/filepath"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/audit"
	"github.com/flotilla-log/flotilla/proto/record"
)

func (b *Broker) openAudit(context.Context) (err error) {
	if b.cfg.AuditLog == "" && b.cfg.AuditTopic == "" {
		return nil
	}
	opts := audit.Options{
		Broker: b.cfg.ID, Path: b.cfg.AuditLog, MaxBytes: b.cfg.AuditLogBytes,
		Lost:   func(n int) { b.metrics.AuditLost.Add(float64(n)) },
		Logger: b.log.Named("audit"),
	}
	if opts.Path != "" && !filepath.IsAbs(opts.Path) {
		opts.Path = filepath.Join(b.cfg.DataDir, opts.Path)
	}
	if b.cfg.AuditTopic != "" {
		opts.Publish = b.publishAudit
	}
	if b.audit, err = audit.Open(opts); err != nil {
		return err
	}
	b.closers = append(b.closers, b.audit.Close)
	return nil
}

// publishAudit appends lines to the audit log's topic. All lines of a broker are in one partition, in order.
func (b *Broker) publishAudit(lines [][]byte) error {
	ctx, cancel := context.WithTimeout(b.ctx, b.cfg.Timing.AppendTimeout)
	defer cancel()
	name := b.cfg.AuditTopic
	if b.node.Latest().Topic(name) == nil {
		// The brokers' default may be compaction, which would refuse the lines: they have no keys.
		req := api.CreateTopicRequest{Name: name, Settings: map[string]string{"cleanup.policy": "delete"}}
		if _, err := b.CreateTopic(ctx, req); err != nil && api.CodeOf(err) != api.CodeTopicAlreadyExists {
			return err
		}
	}
	batch := record.NewBuilder(record.BuilderOptions{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1})
	now := time.Now().UnixMilli()
	for _, line := range lines {
		if err := batch.Append(record.Record{Value: line[:len(line)-1], Timestamp: now}); err != nil {
			return err
		}
	}
	built, err := batch.Build()
	if err != nil {
		return err
	}
	tp := api.TopicPartition{Topic: name}
	if t := b.node.Latest().Topic(name); t != nil {
		tp.Partition = int32(b.cfg.ID) % int32(len(t.Partitions))
	}
	_, err = b.AppendAnywhere(ctx, api.AppendRequest{TopicPartition: tp, Batch: built, SkipValidation: true})
	return err
}

// loginsOfClients is how clients log in.
func (b *Broker) loginsOfClients() api.Authenticator {
	return b.audit.Logins(b.logins, func(name string) bool {
		s := b.node.Latest()
		return s.Users[s.UserOfLogin(name)] != nil
	})
}
