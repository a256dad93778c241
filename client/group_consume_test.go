package client_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/flotilla-log/flotilla/client"
)

var errHandler = errors.New("the database is down")

// consume runs Consume on a goroutine of its own, and returns a panic or Goexit as an error.
func consume(ctx context.Context, g *client.GroupConsumer, handle func(context.Context, *client.Record) error) error {
	result := make(chan error)
	go func() {
		err := errHandler
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %w", p.(error))
			}
			result <- err
		}()
		err = g.Consume(ctx, handle)
	}()
	return <-result
}

func TestConsumeCommitsOnlyFinishedRecords(t *testing.T) {
	for way, want := range map[string]struct {
		err  error
		next int64
	}{
		"error": {errHandler, 9}, "panic": {errHandler, 9}, "Goexit": {errHandler, 9}, "slow error": {errHandler, 9},
		"Commit": {errHandler, 9}, "Close": {client.ErrClosed, 9}, "own deadline": {context.DeadlineExceeded, 9},
		"cancel": {nil, 9}, "cancel and finish": {nil, 10}, "cancel and fail": {errHandler, 9},
	} {
		for _, every := range []time.Duration{0, commitEvery} {
			run(t, fmt.Sprint(way, " ", every), func(t *testing.T) {
				f, c := connect(t, 1, 1)
				fillAll(f, 1, 100)
				g := newMember(t, c, client.WithAutoCommit(every))
				ctx, cancel := context.WithCancel(testContext(t))
				defer cancel()
				err := consume(ctx, g, func(ctx context.Context, r *client.Record) error {
					offset := r.Offset
					r.Topic, r.Offset = "copy", 1000 // as producing the record would
					if offset != 9 {
						return nil
					}
					switch way {
					case "panic":
						panic(errHandler)
					case "Goexit":
						runtime.Goexit()
					case "slow error":
						time.Sleep(2 * commitEvery)
						wantCommitted(t, f, 9)
					case "Commit":
						succeeds(t, g.Commit(ctx))
						wantCommitted(t, f, 9)
					case "Close":
						succeeds(t, g.Close(testContext(t)))
						<-ctx.Done()
						return ctx.Err()
					case "own deadline":
						return context.DeadlineExceeded
					case "cancel":
						cancel()
						return ctx.Err()
					case "cancel and finish":
						cancel()
						return nil
					case "cancel and fail":
						cancel()
					}
					return errHandler
				})
				if !errors.Is(err, want.err) {
					t.Errorf("Consume: %v, want %v", err, want.err)
				}
				wantCommitted(t, f, want.next)
				time.Sleep(2 * commitEvery)
				succeeds(t, g.Close(ctx))
				wantCommitted(t, f, want.next)
			})
		}
	}
}

// Members fail, retry, join and leave during a backlog. Each record is finished once, in order.
func TestConsumeThroughFailuresAndRebalances(t *testing.T) {
	for _, strategy := range []client.Strategy{client.CooperativeSticky, client.RangeStrategy} {
		run(t, strategy.String(), func(t *testing.T) {
			f, c := connect(t, 2, 4)
			fillAll(f, 4, 100)
			var mu sync.Mutex
			var next [4]int64
			var members sync.WaitGroup
			for _, life := range []time.Duration{700 * time.Millisecond, 10 * time.Second, 500 * time.Millisecond} {
				g, calls := newMember(t, c, client.WithStrategies(strategy)), 0
				handle := func(_ context.Context, r *client.Record) error {
					time.Sleep(7 * time.Millisecond)
					calls++
					if calls%13 == 0 {
						return errHandler
					}
					mu.Lock()
					defer mu.Unlock()
					if r.Offset != next[r.Partition] || f.Committed("g", "t", r.Partition) > r.Offset {
						t.Errorf("%d@%d is committed early, or is not the next of %v", r.Partition, r.Offset, next)
					}
					next[r.Partition] = r.Offset + 1
					return nil
				}
				members.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), life)
					defer cancel()
					err := errHandler
					for errors.Is(err, errHandler) {
						err = g.Consume(ctx, handle)
					}
					err = errors.Join(err, g.Close(t.Context()))
					if err != nil || calls == 0 {
						t.Errorf("after %d calls: %v", calls, err)
					}
				})
				time.Sleep(200 * time.Millisecond)
			}
			members.Wait()
			wantCommitted(t, f, 100, 100, 100, 100)
		})
	}
}

func TestConsumeCancelledDuringRebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := connect(t, 1, 1)
		fillAll(f, 1, 10)
		eager := client.WithStrategies(client.RangeStrategy)
		ctx, cancel := context.WithCancel(testContext(t))
		defer cancel()
		succeeds(t, newMember(t, c, eager).Consume(ctx, func(context.Context, *client.Record) error {
			newMember(t, c, eager)
			time.Sleep(time.Second)
			cancel()
			return nil
		}))
		wantCommitted(t, f, 1)
	})
}

// Each event happens once, in the handler of offset 2.
func TestConsumeFollowsThePosition(t *testing.T) {
	for event, want := range map[string]struct {
		offsets   []int64
		committed int64
	}{
		"back": {[]int64{0, 1, 2, 1, 2, 3, 4}, 5}, "forward": {[]int64{0, 1, 2, 4}, 5}, "pause": {[]int64{0, 1, 2}, 3},
		"back and pause": {[]int64{0, 1, 2}, 2}, "lost": {[]int64{0, 1, 2, 0, 1, 2, 3, 4}, 5},
	} {
		run(t, event, func(t *testing.T) {
			f, c := connect(t, 1, 1)
			fillAll(f, 1, 5)
			g := newMember(t, c)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			var offsets []int64
			succeeds(t, g.Consume(ctx, func(ctx context.Context, r *client.Record) error {
				offsets = append(offsets, r.Offset)
				switch {
				case len(offsets) == 4 && event == "lost":
					succeeds(t, g.Commit(ctx))
					wantCommitted(t, f, -1)
				case len(offsets) != 3:
				case event == "back":
					return g.Seek(partitionZero, client.FromEnd(4))
				case event == "forward":
					return g.Seek(partitionZero, client.AtOffset(4))
				case event == "pause":
					g.Pause(partitionZero)
				case event == "back and pause":
					g.Pause(partitionZero)
					return g.Seek(partitionZero, client.AtOffset(2))
				case event == "lost":
					f.Expire("g", g.MemberID())
					eventually(t, "the member has noticed", func() bool { return len(g.Assigned()) == 0 })
				}
				return nil
			}))
			if !slices.Equal(offsets, want.offsets) {
				t.Errorf("handled %v, want %v", offsets, want.offsets)
			}
			wantCommitted(t, f, want.committed)
		})
	}
}

func TestConsumeFailsAtTheFirstRecordAfterLatest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := connect(t, 1, 1)
		fillAll(f, 1, 10)
		g := newMember(t, c, client.WithStart(client.Latest()))
		time.AfterFunc(time.Second, func() { fillAll(f, 1, 10) })
		err := g.Consume(testContext(t), func(context.Context, *client.Record) error { return errHandler })
		if !errors.Is(err, errHandler) {
			t.Error(err)
		}
		wantCommitted(t, f, 10)
	})
}

func TestConsumeTakesPartitionsInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := connect(t, 1, 2)
		fillAll(f, 2, 100)
		ctx, cancel := context.WithTimeout(t.Context(), 195*time.Millisecond)
		defer cancel()
		g := newMember(t, c, client.WithMaxPollRecords(5))
		succeeds(t, g.Consume(ctx, func(context.Context, *client.Record) error {
			time.Sleep(10 * time.Millisecond)
			return nil
		}))
		wantCommitted(t, f, 10, 10)
	})
}

func TestConsumeExcludesOtherReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := connect(t, 1, 1)
		fillAll(f, 1, 10)
		g, tx := newMember(t, c, client.WithAutoCommit(0)), begin(t, newCopier(t, c))
		err := g.Consume(testContext(t), func(ctx context.Context, _ *client.Record) error {
			_, err := g.Poll(ctx)
			errs := []error{err, g.Rewind(ctx), g.Consume(ctx, nil), tx.CommitOffsets(ctx, g, nil), tx.Commit(ctx)}
			if slices.Contains(errs, nil) {
				t.Errorf("a call has succeeded: %v", errs)
			}
			return errHandler
		})
		if !errors.Is(err, errHandler) {
			t.Error(err)
		}
		pollN(t, g, 10)
	})
}

func TestConsumeReportsAFailedLastCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := connect(t, 1, 1, client.WithRequestTimeout(time.Second))
		fillAll(f, 1, 10)
		ctx, cancel := context.WithCancel(testContext(t))
		defer cancel()
		err := newMember(t, c).Consume(ctx, func(context.Context, *client.Record) error {
			f.Kill(0)
			cancel()
			return nil
		})
		if err == nil {
			t.Error("Consume has succeeded without its commit")
		}
	})
}

func TestConsumeContinuesTheTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c := connect(t, 1, 1, client.WithTracing(noop.NewTracerProvider()))
		sent := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}})
		traced := trace.ContextWithSpanContext(testContext(t), sent)
		succeeds(t, newProducer(t, c).Produce(traced, &client.Record{Topic: "t"}))
		var got trace.TraceID
		err := newMember(t, c).Consume(testContext(t), func(ctx context.Context, _ *client.Record) error {
			got = trace.SpanContextFromContext(ctx).TraceID()
			return errHandler
		})
		if got != sent.TraceID() {
			t.Errorf("the handler is in trace %v: %v", got, err)
		}
	})
}
