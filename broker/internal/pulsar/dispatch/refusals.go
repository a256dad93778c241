package dispatch

import (
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
)

// reportRefusal tells the operator of an acknowledgement that has failed, because most clients ask for no receipt. err
// may be nil. The limit on gaps is reported even with a receipt, since it can stay reached until somebody acts.
func (s *subscription) reportRefusal(err error, receipt bool) {
	l := s.leader
	switch {
	case err == nil, errors.Is(err, pulsar.ErrClosed), errors.Is(err, errDeposed): // the client sees its consumer close
		return
	case errors.Is(err, errTooManyRanges):
		l.service.route.Refusals.Note(pool.Subscriptions, fmt.Sprintf(
			"Pulsar subscription %q of %s/%d will deliver acknowledged messages again: %v", s.name, l.tp.Topic,
			l.tp.Partition, err))
	case receipt:
		return
	}
	l.failedAcks.Do(func() {
		l.service.route.Logger.Warn("a Pulsar acknowledgement has failed, so its messages will be delivered again",
			"partition", l.tp, "subscription", s.name, "error", err)
	})
}
