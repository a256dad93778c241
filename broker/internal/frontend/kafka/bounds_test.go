package kafka

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

func TestWorstFetchSessions(t *testing.T) {
	for _, shape := range []struct{ sessions, partitions, kept int }{{1000, 1, 1}, {4, 900, 900}, {20, 2000, 20}} {
		pooltest.CheckCharge(t, func() (any, int64) {
			c := newSessionCache(1000, 64<<20)
			first, second := sessionRequest(12, 0, 0, manyPartitions(shape.partitions)...), sessionRequest(12, 0, 1)
			for p := shape.kept; p < shape.partitions; p++ {
				second.ForgottenTopics = append(second.ForgottenTopics,
					kmsg.FetchRequestForgottenTopic{Topic: "orders", TopicID: topicID, Partitions: []int32{int32(p)}})
			}
			for range shape.sessions {
				second.SessionID = c.create(c.begin("", first), make([]fetchedPartition, shape.partitions))
				f := c.begin("", second)
				f.collect(func() <-chan struct{} { return nil })
				if len(f.targets) != shape.kept {
					t.Fatalf("%d partitions remain, with error %d", len(f.targets), f.code)
				}
			}
			_, charged := c.size()
			return c, charged
		})
	}
}

func TestWorstShareSession(t *testing.T) {
	pooltest.CheckCharge(t, func() (any, int64) {
		s := &shareSession{parts: map[sharePart]struct{}{}, memory: server.Account{Budget: server.NewBudget(1 << 20)}}
		for _, partitions := range []int32{8000, 1} {
			clear(s.parts)
			for p := range partitions {
				s.parts[sharePart{partition: p}] = struct{}{}
			}
			if err := s.charge(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		return s, s.memory.Held()
	})
}

func TestShareSessionsHaveABudget(t *testing.T) {
	_, addr := serve(t, newFake(), Options{MaxFetchSessionBytes: 16 << 10})
	w := dial(t, addr)
	for i, c := range []struct {
		member, epoch int32
		want          int16
	}{{1, 0, errNone}, {2, 0, errShareSessionLimit}, {1, shareEpochEnd, errNone}, {2, 0, errNone}} {
		req := kmsg.NewPtrShareFetchRequest()
		req.Version, req.GroupID, req.ShareSessionEpoch = 2, text("g"), c.epoch
		req.MemberID = new(strings.Repeat(fmt.Sprint(c.member), 10_000))
		if code := ask[*kmsg.ShareFetchResponse](w, req).ErrorCode; code != c.want {
			t.Errorf("request %d: error %d", i, code)
		}
	}
}
