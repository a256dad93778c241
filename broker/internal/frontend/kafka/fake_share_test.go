package kafka

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// fakeShares is one share group on the fake broker's topic. fakeBroker.mu guards it.
type fakeShares struct {
	given map[api.TopicPartition]map[record.Offset]int // how often
	held  map[api.TopicPartition]map[record.Offset]bool
	done  map[api.TopicPartition]map[record.Offset]api.SettleVerb
}

func put[V any](m *map[api.TopicPartition]map[record.Offset]V, tp api.TopicPartition, o record.Offset, v V) {
	if *m == nil {
		*m = map[api.TopicPartition]map[record.Offset]V{}
	}
	if (*m)[tp] == nil {
		(*m)[tp] = map[record.Offset]V{}
	}
	(*m)[tp][o] = v
}

func (f *fakeBroker) ReceiveShared(ctx context.Context, req api.SharedRequest) (api.SharedMessages, error) {
	out := api.SharedMessages{Lock: time.Minute}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, tp := range req.Partitions {
		part := api.SharedPartition{TopicPartition: tp, Err: known(tp)}
		for o := record.Offset(0); part.Err == nil && o < f.next[tp.Partition] && len(part.Messages) < req.Max; o++ {
			if f.shares.held[tp][o] || f.shares.done[tp][o] != 0 {
				continue
			}
			put(&f.shares.held, tp, o, true)
			put(&f.shares.given, tp, o, f.shares.given[tp][o]+1)
			part.Messages = append(part.Messages, api.Delivery{
				Token: binary.BigEndian.AppendUint64(nil, uint64(o)), Record: record.Record{Offset: o, Value: []byte("v")},
				Count: f.shares.given[tp][o],
			})
		}
		if part.Err != nil || len(part.Messages) > 0 {
			out.Partitions = append(out.Partitions, part)
		}
	}
	return out, ctx.Err()
}

func (f *fakeBroker) SettleMessages(_ context.Context, q api.QueueRef, list []api.Settlement) ([]error, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	errs := make([]error, len(list))
	tp := api.TopicPartition{Topic: q.Queue}
	for i, s := range list {
		o := record.Offset(binary.BigEndian.Uint64(s.Token))
		switch {
		case !f.shares.held[tp][o]:
			errs[i] = api.Errorf(api.CodeLockLost, "offset %d is free", o)
		case s.Verb == api.SettleAccept || s.Verb == api.SettleReject:
			put(&f.shares.done, tp, o, s.Verb)
			delete(f.shares.held[tp], o)
		case s.Verb == api.SettleRelease:
			delete(f.shares.held[tp], o)
		}
	}
	return errs, nil
}

func (f *fakeBroker) SharePositions(context.Context, string) ([]api.SharePosition, error) {
	return nil, nil
}

func (f *fakeBroker) SeekShareGroup(_ context.Context, _ string, to api.SharePosition) error {
	return known(to.TopicPartition)
}

func (f *fakeBroker) DropSubscription(_ context.Context, q api.QueueRef) error {
	return known(api.TopicPartition{Topic: q.Queue})
}
