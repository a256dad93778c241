package ops_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// releasedQueues knows only api.Queues, as a program's own implementation does. It notes what it is asked.
type releasedQueues struct {
	api.Broker
	notes *[]string
}

func (q releasedQueues) note(what ...any) { *q.notes = append(*q.notes, fmt.Sprintf("%v", what)) }

func (q releasedQueues) SendMessages(ctx context.Context, _ string, _ []api.Message) ([]api.SentMessage, error) {
	q.note("context", api.AllValid(ctx), api.CompressToFit(ctx))
	return nil, nil
}

func (q releasedQueues) PurgeQueue(ctx context.Context, _ api.QueueRef) error {
	q.note("context", api.PurgeIDOf(ctx))
	return nil
}

type queuesWithOptions struct{ releasedQueues }

func (q queuesWithOptions) SendWithOptions(
	_ context.Context, _ string, _ []api.Message, o ops.SendOptions,
) ([]api.SentMessage, error) {
	q.note("argument", o.AllValid, o.CompressToFit)
	return nil, nil
}

func (q queuesWithOptions) PurgeWithID(_ context.Context, _ api.QueueRef, id string) error {
	q.note("argument", id)
	return nil
}

func TestOptionsPassTheACLsAndReachEveryBroker(t *testing.T) {
	var notes []string
	released := releasedQueues{notes: &notes}
	for way, broker := range map[string]api.Broker{"context": released, "argument": queuesWithOptions{released}} {
		notes = nil
		b := ops.Chain(api.Open(broker), allow("mine"))(ada)
		for _, queue := range []string{"mine", "other"} {
			_, valid := ops.Send(t.Context(), b, queue, nil, ops.SendOptions{AllValid: true})
			_, compressed := ops.Send(t.Context(), b, queue, nil, ops.SendOptions{CompressToFit: true})
			purged := ops.Purge(t.Context(), b, api.QueueRef{Queue: queue}, "id")
			for _, err := range []error{valid, compressed, purged} {
				if queue == "mine" && err != nil || queue == "other" && !ops.IsRefusal(err) {
					t.Errorf("by %s, queue %s: %v", way, queue, err)
				}
			}
		}
		want := []string{"[" + way + " true false]", "[" + way + " false true]", "[" + way + " id]"}
		if !slices.Equal(notes, want) {
			t.Errorf("the broker got %q, want %q", notes, want)
		}
	}
}

func TestReleasedHelpersSetTheOptions(t *testing.T) {
	for ctx, want := range map[context.Context]ops.SendOptions{
		t.Context():                        {},
		api.WithAllValid(t.Context()):      {AllValid: true},
		api.WithCompressToFit(t.Context()): {CompressToFit: true},
	} {
		if got := ops.SendOptionsOf(ctx); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
