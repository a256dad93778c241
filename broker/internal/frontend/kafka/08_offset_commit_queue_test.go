package kafka

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
)

func commitOf(generation, partition int32, offset int64, metadata string) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.MemberID, req.Generation = 8, "g", "m", generation
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{
		{Partition: partition, Offset: offset, Metadata: &metadata}}}}
	return req
}

// commitBehindOne sends commits while the broker stores an earlier one. It returns their error codes.
func commitBehindOne(
	t *testing.T, store func([]api.OffsetCommit) error, requests ...*kmsg.OffsetCommitRequest,
) (errs []int16) {
	t.Helper()
	f, storing, proceed := newFake(), make(chan struct{}), make(chan struct{})
	var mu sync.Mutex
	f.commit = func(offsets []api.OffsetCommit) error {
		if offsets[0].Metadata == "first" {
			close(storing)
			<-proceed
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		return store(offsets)
	}
	s, addr := serve(t, f, Options{})
	w, first, last := dial(t, addr), commitOf(1, 0, 0, "first"), produceRequest(9, -1, 0, batch(t, "a"))
	w.send(first, 1000)
	<-storing
	for i, req := range requests {
		w.send(req, int32(i))
	}
	w.send(last, 1001)
	eventually(t, func() bool { return queuedCommits(s) == len(requests) })
	close(proceed)
	w.receive(first, 1000)
	for i, req := range requests {
		errs = append(errs, w.receive(req, int32(i)).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	}
	w.receive(last, 1001)
	if all := s.opts.MaxRequestBytes; !s.front.Memory.TryAcquire(all) {
		t.Error("the requests still hold memory")
	}
	mu.Lock() // orders the caller's reads behind store
	defer mu.Unlock()
	return errs
}

func queuedCommits(s *Server) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		n += len(c.commits.waiting)
	}
	return n
}

func TestCommitsOfOneGenerationShareAWrite(t *testing.T) {
	var writes []string
	errs := commitBehindOne(t, func(offsets []api.OffsetCommit) error {
		text := ""
		for _, o := range offsets {
			text += fmt.Sprintf(" %d@%d", o.Partition, o.Offset)
		}
		writes = append(writes, text)
		return nil
	}, commitOf(1, 0, 9, ""), commitOf(1, 1, 4, ""), commitOf(1, 0, 7, ""), commitOf(2, 0, 8, ""))
	if !slices.Equal(writes, []string{" 0@7 1@4", " 0@8"}) || slices.Max(errs) != errNone {
		t.Errorf("writes %q, errors %v", writes, errs)
	}
}

// A write that has timed out may still take effect, so no older offset may be written after it.
func TestMergedCommitsFailTogether(t *testing.T) {
	for _, code := range []api.Code{api.CodeRequestTimedOut, api.CodeRebalanceInProgress, api.CodeNotCoordinator} {
		writes := 0
		errs := commitBehindOne(t, func([]api.OffsetCommit) error {
			writes++
			return api.Errorf(code, "refused")
		}, commitOf(1, 0, 1, ""), commitOf(1, 0, 2, ""), commitOf(1, 1, 3, ""))
		if want := slices.Repeat([]int16{codes[code][group]}, 3); writes != 1 || !slices.Equal(errs, want) {
			t.Errorf("%v: %d writes, errors %v", code, writes, errs)
		}
	}
}

func TestMergedCommitsEqualSingleOnes(t *testing.T) {
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		storeIn := func(stored map[int32]api.OffsetCommit) func([]api.OffsetCommit) error {
			return func(offsets []api.OffsetCommit) error {
				for _, o := range offsets {
					switch {
					case o.Metadata == "long":
						return &api.Error{Code: api.CodeOffsetMetadataTooLarge, TP: &o.TopicPartition}
					case o.Partition == 1 && seed%3 == 0:
						return api.Errorf(api.CodeStaleMemberEpoch, "the member has got the partition later")
					}
				}
				for _, o := range offsets {
					stored[o.Partition] = o
				}
				return nil
			}
		}
		got, want := map[int32]api.OffsetCommit{}, map[int32]api.OffsetCommit{}
		f := newFake()
		f.commit = storeIn(want)
		var requests []*kmsg.OffsetCommitRequest
		var wantErrs []int16
		for range 2 + random.IntN(6) {
			metadata := []string{"long", "short", ""}[min(random.IntN(12), 2)]
			req := commitOf(1+random.Int32N(8)/7, random.Int32N(3), random.Int64N(40)-3, metadata)
			resp := (&service{broker: f}).offsetCommit(t.Context(), nil, req).(*kmsg.OffsetCommitResponse)
			requests, wantErrs = append(requests, req), append(wantErrs, resp.Topics[0].Partitions[0].ErrorCode)
		}
		errs := commitBehindOne(t, storeIn(got), requests...)
		if !slices.Equal(errs, wantErrs) || !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: errors %v and offsets %v, want %v and %v", seed, errs, got, wantErrs, want)
		}
	}
}

func TestPanicInACommitClosesItsConnection(t *testing.T) {
	reporter := panics.NewReporter(hclog.NewNullLogger(), func(string) {}, func(_, subject string) {
		if subject == "OffsetCommit" {
			panic(panics.ErrInjected)
		}
	})
	s, addr := serve(t, newFake(), Options{Panics: reporter})
	w := dial(t, addr)
	w.send(commitOf(1, 0, 1, ""), 1)
	if frame, err := w.frame(); err == nil {
		t.Errorf("the commit was answered with %x", frame)
	}
	eventually(t, func() bool { return s.Connections() == 0 })
}
