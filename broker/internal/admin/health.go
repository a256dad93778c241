package admin

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// methodStatus asks a broker for the status of the cluster as that broker sees it.
var methodStatus = peers.JSON[struct{}, api.ClusterStatus](peercall.BrokerStatus)

// Status implements api.Cluster. The metadata of an unavailable broker may be stale, so that broker asks another one.
func (ad *Admin) Status(ctx context.Context) (api.ClusterStatus, error) {
	view := ad.cfg.Health()
	own := view.Of(ad.route.ID)
	if !own.Unavailable {
		return ad.localStatus(ctx, struct{}{})
	}
	healthy := peers.Select(ad.node.Latest(), func(id api.BrokerID) bool {
		return !view.Of(id).Unavailable && !slices.Contains(own.Unreachable, id)
	})
	if len(healthy) > 0 {
		ctx, cancel := context.WithTimeout(ctx, 2*ad.route.CallTimeout)
		defer cancel()
		st, err := methodStatus.Call(ctx, ad.route.Peers, metadata.ServerAddress(healthy[0]), struct{}{})
		if err == nil {
			st.Self, st.Version = ad.route.ID, ad.cfg.Version
			return st, nil
		}
	}
	return ad.localStatus(ctx, struct{}{})
}

// runs reports whether a broker answers this one, or is known to run behind a failed link.
func (ad *Admin) runs(id api.BrokerID) bool {
	return ad.cfg.Answers(id) || ad.cfg.Health().LinkFailed(ad.route.ID, id)
}

// isKnownSick reports whether a broker may not answer, for a cause that the status names already.
func (ad *Admin) isKnownSick(id api.BrokerID) bool {
	view := ad.cfg.Health()
	return view.Of(id).MayBlock() || view.Of(id).Unavailable || view.LinkFailed(ad.route.ID, id)
}

// dropStaleLeaders removes the leaders that this broker cannot confirm while it gets no changes of the metadata.
func (ad *Admin) dropStaleLeaders(m *api.Metadata) {
	if !ad.cfg.Health().Of(ad.route.ID).Diverts || ad.cfg.Answers(m.Controller) {
		return
	}
	for i := range m.Topics {
		t := &m.Topics[i]
		t.Partitions = slices.Clone(t.Partitions) // other answers share them
		for j, p := range t.Partitions {
			leader, err := ad.route.FindLeader(api.TopicPartition{Topic: t.Name, Partition: p.Partition})
			if err != nil || leader != p.Leader || !ad.cfg.Answers(leader) {
				t.Partitions[j].Leader = api.NoBroker
				m.Stale = true
			}
		}
	}
}
