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
	if req.Type == api.ResourceGroup {
		out = withoutDuplicates(out)
	}
	return out, nil
}

// withoutDuplicates keeps the longest of the series that several brokers have of a group. A former coordinator reports
// the group until its next sample, and the sum of both series would look like a lag that has doubled.
func withoutDuplicates(series []api.Series) (kept []api.Series) {
	type key struct {
		group, topic string
		measure      api.Measure
	}
	places := make(map[key]int, len(series))
	for _, s := range series {
		k := key{s.Name, s.Topic, s.Measure}
		place, found := places[k]
		switch {
		case !found:
			places[k] = len(kept)
			kept = append(kept, s)
		case len(s.Points) > len(kept[place].Points):
			kept[place] = s
		}
	}
	return kept
}

func (ad *Admin) onHistory(_ context.Context, req api.HistoryRequest) ([]api.Series, error) {
	list := ad.cfg.Metrics.History(req)
	for i := range list {
		list[i].Broker = ad.route.ID
	}
	return list, nil
}
