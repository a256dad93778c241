package pulsarhttp_test

import (
	"errors"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestBacklogPoliciesNeedTheirLevel(t *testing.T) {
	c := caller{T: t}
	c.cluster = brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		c.must(cfg.SetOption("pulsar-http-addr", "127.0.0.1:0"))
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.PulsarPolicies - 1}
	}})
	c.cluster.Eventually("the feature level", func() error {
		if c.cluster.Broker(1).Metadata(nil).Level < feature.Pulsar {
			return errors.New("too low")
		}
		return nil
	})
	c.run(`
		PUT persistent/public/default/t -> 204
		POST namespaces/public/default/messageTTL 5 -> 412 level
		PUT namespaces/public/n {"message_ttl_in_seconds":5} -> 412 level
		PUT namespaces/public/n {"backlog_quota_map":{}} -> 204
		POST persistent/public/default/t/compactionThreshold 5 -> 412 level
		PUT persistent/public/default/t/compaction -> 412 level
		DELETE persistent/public/default/t/truncate -> 412 level
		PUT non-persistent/public/default/t -> 412 level`)
}
