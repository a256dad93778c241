package admin

import (
	"context"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// History implements api.History.
func (ad *Admin) History(ctx context.Context, req api.HistoryRequest) ([]api.Series, error) {
	ctx, cancel := context.WithTimeout(ctx, ad.route.CallTimeout)
	defer cancel()
	var mu sync.Mutex
	var out []api.Series
	var g panics.Group
	g.SetLimit(16)
	for id := range ad.node.Latest().Brokers {
		if !ad.cfg.Answers(id) {
			continue
		}
		g.Go(func() error {
			list, err := methodHistory.Call(ctx, ad.route.Peers, metadata.ServerAddress(id), req)
			mu.Lock()
			defer mu.Unlock()
			out = append(out, list...)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		ad.route.Logger.Debug("asking brokers for their history", "error", err)
	}
	return out, nil
}

func (ad *Admin) onHistory(_ context.Context, req api.HistoryRequest) ([]api.Series, error) {
	list := ad.cfg.Metrics.History(req)
	for i := range list {
		list[i].Broker = ad.route.ID
	}
	return list, nil
}
