package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/client/internal/fakebroker"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

var partitionZero = client.TopicPartition{Topic: "t"}

// commitEvery is the interval of automatic commits in tests that wait for one.
const commitEvery = 200 * time.Millisecond

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantCommitted checks the offsets of the first partitions.
func wantCommitted(t *testing.T, f *fakebroker.Cluster, offsets ...int64) {
	t.Helper()
	for p, want := range offsets {
		if got := f.Committed("g", "t", int32(p)); got != want {
			t.Errorf("partition %d: %d is committed, want %d", p, got, want)
		}
	}
}

func TestCommitsAfterSeek(t *testing.T) {
	for to, want := range map[client.Position]int64{
		client.AtOffset(9): 9, client.Earliest(): 0, client.FromEnd(30): 90,
		client.AtTime(time.UnixMilli(recordtest.Timestamp + 42)): 42,
		client.AtOffset(110): 100, client.FromEnd(5): 100, client.Latest(): 100,
	} {
		for way, every := range map[string]time.Duration{
			"Close": time.Hour, "Commit": 0, "transaction": 0, "interval": commitEvery, "rebalance": time.Hour,
		} {
			run(t, fmt.Sprint(to, " ", way), func(t *testing.T) {
				f, c := connect(t, 1, 2)
				fillAll(f, 2, 100)
				eager := client.WithStrategies(client.RangeStrategy)
				g, ctx := newMember(t, c, client.WithAutoCommit(every), eager), testContext(t)
				pollN(t, g, 200)
				nothingMore(t, g)
				fill(f, 0, 1, 20)
				g.Pause(partitionZero)
				succeeds(t, g.Seek(partitionZero, to))
				switch way {
				case "Close":
					succeeds(t, g.Close(ctx))
				case "Commit":
					succeeds(t, g.Commit(ctx))
				case "transaction":
					tx := begin(t, newCopier(t, c))
					succeeds(t, errors.Join(tx.CommitOffsets(ctx, g, nil), tx.Commit(ctx)))
				case "interval":
					g.Resume(partitionZero)
					time.Sleep(2 * commitEvery)
				case "rebalance":
					defer startPump(g).stop()
					newMember(t, c, eager)
					eventually(t, "the group has rebalanced", func() bool { return g.Generation() == 2 })
				}
				wantCommitted(t, f, want, 100)
			})
		}
	}
}

func TestRecordsCountAgainAfterSeek(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := connect(t, 1, 1)
		fillAll(f, 1, 100)
		g := newMember(t, c, client.WithAutoCommit(commitEvery))
		pollN(t, g, 100)
		succeeds(t, g.Seek(partitionZero, client.FromEnd(91)))
		pollN(t, g, 91)
		time.Sleep(2 * commitEvery)
		wantCommitted(t, f, 9)
		succeeds(t, g.Close(testContext(t)))
		wantCommitted(t, f, 100)
	})
}

func TestSeekWithUnknownTargetCommitsOnlyOtherPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := connect(t, 1, 2, client.WithRequestTimeout(time.Second))
		fillAll(f, 2, 10)
		g := newMember(t, c, client.WithAutoCommit(commitEvery))
		pollN(t, g, 20)
		f.MoveLeader("t", 0, -1)
		succeeds(t, g.Seek(partitionZero, client.Earliest()))
		nothingMore(t, g)
		time.Sleep(2 * commitEvery)
		wantCommitted(t, f, -1, 10)
		if g.Commit(context.Background()) == nil {
			t.Error("Commit has left a partition out without an error")
		}
		wantCommitted(t, f, -1, 10)

		fill(f, 1, 1, 5)
		pollN(t, g, 5)
		hurried, cancel := context.WithTimeout(context.Background(), commitEvery)
		defer cancel()
		if g.Commit(hurried) == nil {
			t.Error("Commit with a deadline has left a partition out without an error")
		}
		wantCommitted(t, f, -1, 15)
	})
}

// A group that began at the end must not begin at a later end after a crash.
func TestSeekKeepsTheBeginning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := connect(t, 1, 1)
		fillAll(f, 1, 10)
		g := newMember(t, c, client.WithStart(client.Latest()), client.WithAutoCommit(commitEvery))
		nothingMore(t, g)
		fillAll(f, 1, 10)
		pollN(t, g, 10)
		succeeds(t, g.Seek(partitionZero, client.AtOffset(12)))
		time.Sleep(2 * commitEvery)
		wantCommitted(t, f, 10)
	})
}

func TestSeekCanBeUndone(t *testing.T) {
	for _, back := range []client.Position{client.AtOffset(100), client.Latest()} {
		run(t, fmt.Sprint(back), func(t *testing.T) {
			f, c := connect(t, 1, 1)
			fillAll(f, 1, 100)
			g := newMember(t, c)
			pollN(t, g, 100)
			succeeds(t, g.Seek(partitionZero, client.AtOffset(0)))
			succeeds(t, g.Seek(partitionZero, back))
			succeeds(t, g.Close(testContext(t)))
			wantCommitted(t, f, 100)
		})
	}
}
