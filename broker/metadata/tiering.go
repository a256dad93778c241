package metadata

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// RemoteStorageEnable is the setting that turns on tiered storage for a topic.
const RemoteStorageEnable = "remote.storage.enable"

const (
	localRetentionMs, localRetentionBytes = "local.retention.ms", "local.retention.bytes"
	remoteCopyDisable                     = "remote.log.copy.disable"
)

// TieringConfig is the settings of a topic for tiered storage.
type TieringConfig struct {
	Enabled      bool          // remote.storage.enable
	CopyDisabled bool          // remote.log.copy.disable
	LocalAge     time.Duration // local.retention.ms; below 0: only the overall retention applies
	LocalBytes   int64         // local.retention.bytes; likewise
}

// checkTiering has Kafka's rules. Local retention is compared only with a retention that the topic sets itself, since
// the default may differ between brokers.
func checkTiering(set map[string]string) error {
	c := (&Topic{Settings: set}).Config()
	if !c.Tiering.Enabled {
		return nil
	}
	if c.Compacts {
		return api.Errorf(api.CodeInvalidConfig, "%s=true cannot be combined with cleanup.policy=compact",
			RemoteStorageEnable)
	}
	for _, r := range []struct {
		localKey, key string
		local, total  int64
	}{
		{localRetentionMs, "retention.ms", int64(c.Tiering.LocalAge), int64(c.RetentionAge)},
		{localRetentionBytes, "retention.bytes", c.Tiering.LocalBytes, c.RetentionBytes},
	} {
		if set[r.key] != "" && r.total >= 0 && (r.local > r.total || set[r.localKey] == "-1") {
			return api.Errorf(api.CodeInvalidConfig, "%s=%s must not exceed %s=%s", r.localKey, set[r.localKey], r.key,
				set[r.key])
		}
	}
	return nil
}
