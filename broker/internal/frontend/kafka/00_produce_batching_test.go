package kafka

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/base/batching"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func TestResponseAsksForAPause(t *testing.T) {
	idempotent := recordtest.Strings([]string{"a"}, recordtest.Producer(7, 0, 0))
	for _, test := range []struct {
		software string
		version  int16
		last     []byte // of the request's batches
		pause    int32
	}{{javaClient, 5, idempotent, 0}, {javaClient, 6, idempotent, 200}, {javaClient, 13, idempotent, 200},
		{javaClient, 13, batch(t, "a"), 0}, {"kgo", 13, idempotent, 0}} {
		version, want := test.version, []int32{test.pause, 0, 0}
		synctest.Test(t, func(t *testing.T) {
			policy := &batching.Policy{Load: func() float64 { return 1 }, Paused: func(time.Duration) {}}
			c := &conn{batching: policy.NewController(), about: Client{Software: test.software}}
			req := produceRequest(version, -1, 0, idempotent)
			req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, 30)
			req.Topics[0].Partitions[29].Records = test.last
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
