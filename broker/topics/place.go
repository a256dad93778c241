package topics

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// AllowOffline returns ts.
//
// Deprecated: All Topics can create a topic while a minority of its replicas would be on offline brokers.
func (ts *Topics) AllowOffline() *Topics { return ts }

// place chooses the brokers of a new topic. Clients do not retry a refusal, so it is made only on current metadata. A
// broker that is cut off from the others returns a retriable error instead.
func (ts *Topics) place(ctx context.Context, partitions int32, rf int16) ([][]api.BrokerID, error) {
	if assignment, err := controller.Place(ts.cfg.View(), nil, partitions, rf); err == nil {
		return assignment, nil
	}
	if _, err := ts.route.UpToDate(ctx); err != nil {
		return nil, err
	}
	return controller.Place(ts.cfg.View(), nil, partitions, rf)
}

// warnOfTwoReplicas writes to the log, because most protocols cannot attach a warning to a successful response.
func (ts *Topics) warnOfTwoReplicas(created *metadata.CreateTopic) {
	if created.ReplicationFactor == 2 {
		ts.route.Logger.Warn("created a topic with two replicas, which is unavailable while either is down: use three",
			"topic", created.Name)
	}
}
