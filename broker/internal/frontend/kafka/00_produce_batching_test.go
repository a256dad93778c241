package kafka

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/base/batching"
)

func TestResponseAsksForAPause(t *testing.T) {
	for version, want := range map[int16][]int32{5: {0, 0, 0}, 6: {200, 0, 0}, 13: {200, 0, 0}} {
		synctest.Test(t, func(t *testing.T) {
			policy := &batching.Policy{Load: func() float64 { return 1 }, Paused: func(time.Duration) {}}
			c := &conn{batching: policy.NewController()}
			req := produceRequest(version, -1, 0, batch(t, "a"))
			req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, 30)
			var answers []*answer
			for range want {
				a := &answer{came: time.Now(), reply: storedReply{req.ResponseKind().(*kmsg.ProduceResponse)}}
				c.observeBatches(req, a)
				answers = append(answers, a)
			}
			<-time.After(200 * time.Millisecond)
			for i, a := range answers {
				a.askForLargerBatches()
				resp := req.ResponseKind().(*kmsg.ProduceResponse)
				if err := resp.ReadFrom(a.reply.AppendTo(nil)); err != nil || resp.ThrottleMillis != want[i] {
					t.Errorf("version %d, response %d: throttle time %d, error %v", version, i, resp.ThrottleMillis, err)
				}
			}
		})
	}
}
