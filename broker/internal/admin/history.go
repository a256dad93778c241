package admin

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
)

// History implements api.History.
func (ad *Admin) History(ctx context.Context, req api.HistoryRequest) ([]api.Series, error) {
	brokers := peers.Select(ad.node.Latest(), ad.cfg.Answers)
	out, err := peers.Join(peers.AskAll(ctx, ad.route.Peers, methodHistory, brokers, ad.route.CallTimeout, req))
	if err != nil {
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
