package store

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestRecoveredRegistryIssuesNoLostID(t *testing.T) {
	for name, issuer := range map[string]string{"behind": "cluster", "empty": ""} {
		s, issued := newSequence(""), map[int32]bool{}
		s.issuer = issuer
		for _, recovery := range []string{"first", "second"} {
			cluster := &metadata.State{ClusterID: "cluster", Level: feature.Recovery,
				Recovery: &metadata.Recovery{ID: recovery}}
			id, err := s.newID(cluster, 0, 0, &change{})
			if err != nil || id <= maxIDs || issued[id] {
				t.Errorf("%s registry, %s recovery: ID %d, %v", name, recovery, id, err)
			}
			issued[id] = true
		}
	}
}
