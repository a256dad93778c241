// Package peers has two patterns on top of package calls: asking many brokers at once, and methods with JSON messages.
//
// Go compiles generic code again in each package that uses it. So the generic functions here only convert types, and
// plain functions hold the logic.
package peers

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Method is a calls.Method or a JSON.
type Method[Req, Resp any] interface {
	Call(ctx context.Context, p calls.Peers, to raft.ServerAddress, req Req) (Resp, error)
}

// Answer is one broker's response, or the reason why there is none.
type Answer[Resp any] struct {
	Broker   api.BrokerID
	Response Resp
	Err      error
}

// Select returns the registered brokers that keep accepts, in ascending order.
func Select(s *metadata.State, keep func(api.BrokerID) bool) []api.BrokerID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Brokers)), func(id api.BrokerID) bool { return !keep(id) })
}

// AskAll sends a request to brokers, which may include this one, and returns an answer for each in their order.
//
// All calls run at the same time and share the timeout, so a broker that is frozen costs no other its answer. No call
// is repeated. The caller decides what a missing answer means.
func AskAll[Req, Resp any](
	ctx context.Context, p calls.Peers, m Method[Req, Resp], brokers []api.BrokerID, timeout time.Duration, req Req,
) []Answer[Resp] {
	return AskEach(ctx, p, m, brokers, timeout, func(api.BrokerID) Req { return req })
}

// AskEach is AskAll with a request of its own for each broker. request is called concurrently.
func AskEach[Req, Resp any](
	ctx context.Context, p calls.Peers, m Method[Req, Resp], brokers []api.BrokerID, timeout time.Duration,
	request func(api.BrokerID) Req,
) []Answer[Resp] {
	answers := make([]Answer[Resp], len(brokers))
	fanOut(ctx, brokers, timeout, func(ctx context.Context, i int, to raft.ServerAddress) {
		resp, err := m.Call(ctx, p, to, request(brokers[i]))
		answers[i] = Answer[Resp]{Broker: brokers[i], Response: resp, Err: err}
	})
	return answers
}

// fanOut runs call with the index and the address of each broker, and waits for all of them.
func fanOut(
	ctx context.Context, brokers []api.BrokerID, timeout time.Duration,
	call func(context.Context, int, raft.ServerAddress),
) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var wg panics.WaitGroup
	for i, id := range brokers {
		wg.Go(func() { call(ctx, i, metadata.ServerAddress(id)) })
	}
	wg.Wait()
}

// Join concatenates the lists of the brokers that have answered. It also returns the error of the first that has not.
func Join[T any](answers []Answer[[]T]) (all []T, err error) {
	for _, a := range answers {
		if a.Err == nil {
			all = append(all, a.Response...)
		} else if err == nil {
			err = a.Err
		}
	}
	return all, err
}

// Split returns the responses, and the brokers that gave none.
func Split[Resp any](answers []Answer[Resp]) (responses []Resp, missing []api.BrokerID) {
	for _, a := range answers {
		if a.Err == nil {
			responses = append(responses, a.Response)
		} else {
			missing = append(missing, a.Broker)
		}
	}
	return responses, missing
}
