package commit

import (
	"context"
	"math"
	"math/rand/v2"

	"github.com/flotilla-log/flotilla/broker/api"
)

// commitAcks commits the acknowledgements of one queue with one command.
func (s *Service) commitAcks(ctx context.Context, part *acks) (again bool, err error) {
	return outcome(s.prepare(ctx, part, prepareRequest{number: rand.Uint64()}))
}

// commitBatch commits the messages for one queue as one batch of an idempotent producer.
func (s *Service) commitBatch(ctx context.Context, p *producer, part *sends) (again bool, err error) {
	if p.idempotent.Epoch++; p.idempotent.ID == 0 || p.idempotent.Epoch == math.MaxInt16 {
		if p.idempotent, err = s.cfg.Log.InitProducer(ctx); err != nil {
			p.idempotent = api.ProducerID{}
			return passing(err), err
		}
	}
	doubtful, err := s.append(ctx, part, api.TransactionRef{Producer: p.idempotent})
	if err != nil && api.CodeOf(err) == api.CodeProducerFenced { // a client has used this ID
		p.idempotent = api.ProducerID{}
	}
	return outcome(doubtful, err)
}

func outcome(doubtful bool, err error) (again bool, _ error) {
	if err != nil && doubtful {
		return false, errUnknown(err)
	}
	return passing(err), err
}
