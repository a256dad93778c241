package broker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/secrets"
)

// openSecretKeys refuses the start if the key file is invalid.
func (b *Broker) openSecretKeys(context.Context) error {
	if b.cfg.SecretsKeyFile == "" {
		return nil
	}
	if _, err := b.secretKeys.Load(b.cfg.SecretsKeyFile); err != nil {
		return fmt.Errorf("%w: --secrets-key-file: %w", ErrConfig, err)
	}
	b.log.Info("loaded the secrets keys", "keys", b.secretKeys.IDs())
	return nil
}

func (b *Broker) openSecrets(context.Context) error {
	signs := func(l listener) bool { return l.protocol.Name == "sqs" || l.protocol.Name == "kinesis" }
	cfg := secrets.Config{Path: b.cfg.SecretsKeyFile, Keys: &b.secretKeys, Every: filesEvery,
		AcceptsSignatures: b.security != nil && slices.ContainsFunc(b.cfg.listeners(), signs)}
	if b.cfg.Timing.FastGossip {
		cfg.Every = 200 * time.Millisecond
	}
	b.secrets = secrets.New(b.route, cfg)
	b.metrics.LookAtSecrets(b.secrets.Counts)
	if cfg.Path != "" {
		b.runWhenReady("secrets", b.secrets.Run)
	}
	return nil
}
