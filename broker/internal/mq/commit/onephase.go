package commit

import (
	"context"
	"math/rand/v2"

	"github.com/flotilla-log/flotilla/broker/api"
)

// commitAcks commits the acknowledgements of one queue with one command.
func (s *Service) commitAcks(ctx context.Context, part *acks) error {
	return outcome(s.prepare(ctx, part, prepareRequest{number: rand.Uint64()}))
}

// commitBatch commits the messages for one queue as one batch of an idempotent producer.
func (s *Service) commitBatch(ctx context.Context, p *producer, part *sends) error {
	p.onePhase.Restart()
	if err := p.onePhase.Init(ctx, s.cfg.Log); err != nil {
		return err
	}
	doubtful, err := s.append(ctx, part, api.TransactionRef{Producer: p.onePhase.ID()})
	if api.CodeOf(err) == api.CodeProducerFenced {
		p.onePhase.DropID()
	}
	return outcome(doubtful, err)
}

func outcome(doubtful bool, err error) error {
	if err != nil && doubtful {
		return errUnknown(err)
	}
	return err
}
