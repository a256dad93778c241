package acl

import (
	"context"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// waiting is a broker that runs meanwhile in each call, and then delivers. held counts what was not given back.
type waiting struct {
	api.Broker
	meanwhile func()
	held      int
}

func (w *waiting) take() []api.Delivery {
	w.meanwhile()
	w.held++
	return make([]api.Delivery, 1)
}

func (w *waiting) Fetch(_ context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	w.take()
	return []api.FetchResult{{TopicPartition: req.Partitions[0].TopicPartition,
		Read: record.Read{Batches: [][]byte{{1}}, Release: func() { w.held-- }}}}, nil
}

func (w *waiting) ReceiveMessages(context.Context, api.ReceiveRequest) ([]api.Delivery, error) {
	return w.take(), nil
}

func (w *waiting) ReceiveShared(_ context.Context, req api.SharedRequest) (api.SharedMessages, error) {
	p := api.SharedPartition{TopicPartition: req.Partitions[0], Messages: w.take()}
	return api.SharedMessages{Partitions: []api.SharedPartition{p}}, nil
}

func (w *waiting) JoinAndSync(context.Context, api.NativeJoinRequest) (api.NativeJoinResult, error) {
	w.meanwhile()
	return api.NativeJoinResult{}, nil
}

func (w *waiting) SettleMessages(_ context.Context, q api.QueueRef, list []api.Settlement) ([]error, error) {
	if q == (api.QueueRef{Queue: "t", Subscription: "g"}) && list[0].Verb == api.SettleReturn {
		w.held -= len(list)
	}
	return nil, nil
}

func TestWaitingCallsAreCheckedAgain(t *testing.T) {
	tp := api.TopicPartition{Topic: "t"}
	calls := map[string]func(context.Context, api.Broker) (delivered int, err error){
		"Fetch": func(ctx context.Context, b api.Broker) (int, error) {
			got, err := b.Fetch(ctx, api.FetchRequest{Partitions: []api.FetchPartition{{TopicPartition: tp}}})
			if len(got) == 0 {
				return 0, err
			}
			return len(got[0].Batches), got[0].Err
		},
		"ReceiveMessages": func(ctx context.Context, b api.Broker) (int, error) {
			got, err := b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: api.QueueRef{Queue: "t", Subscription: "g"}})
			return len(got), err
		},
		"ReceiveShared": func(ctx context.Context, b api.Broker) (int, error) {
			got, err := b.ReceiveShared(ctx, api.SharedRequest{Group: "g", Partitions: []api.TopicPartition{tp}})
			if len(got.Partitions) == 0 {
				return 0, err
			}
			return len(got.Partitions[0].Messages), got.Partitions[0].Err
		},
		"JoinAndSync": func(ctx context.Context, b api.Broker) (int, error) {
			var req api.NativeJoinRequest
			req.Group, req.Topics = "g", []string{"t"}
			_, err := b.JoinAndSync(ctx, req)
			return 0, err
		},
	}
	const topic, group = "allow User:ada * read topic t", "allow User:ada * read group g"
	for name, call := range calls {
		for want, left := range map[api.Code][]string{
			api.CodeTopicNotAuthorized: {group}, api.CodeGroupNotAuthorized: {topic},
			api.CodeAuthenticationFailed: {topic, group},
		} {
			rules, revoked := rulesOf(t, topic, group), false
			w := &waiting{meanwhile: func() { rules, revoked = rulesOf(t, left...), want == api.CodeAuthenticationFailed }}
			ctx := api.WithSession(t.Context(), api.Session{Revoked: func() bool { return revoked }})
			n, err := call(ctx, Guard(api.Open(w), func() *Rules { return rules }, unheard)(api.Caller{Principal: ada}))
			if name == "Fetch" && want == api.CodeGroupNotAuthorized {
				if n != 1 || err != nil || w.held != 1 {
					t.Errorf("Fetch after an unrelated change: %d delivered, %d held, %v", n, w.held, err)
				}
			} else if n != 0 || api.CodeOf(err) != want || w.held != 0 {
				t.Errorf("%s: %d delivered, %d held, %v; want %s", name, n, w.held, err, want)
			} else if strings.Contains(err.Error(), "password") {
				t.Errorf("%s: %v; the caller may have a certificate or a token", name, err)
			}
		}
	}
}
