package volatile

import (
	"strconv"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestMessagesCostAtMostTwiceTheirCharge(t *testing.T) {
	withHeaders := func(value func() any) func() mq.Arrival {
		return func() mq.Arrival {
			headers := mq.Table{}
			for i := range 15 { // one more than a map of 16 slots holds
				headers[strconv.Itoa(i)] = value()
			}
			return mq.Arrival{Message: &mq.Message{Properties: mq.Properties{Headers: headers}}}
		}
	}
	for name, arrival := range map[string]func() mq.Arrival{
		"empty":        func() mq.Arrival { return mq.Arrival{Message: &mq.Message{}} },
		"delayed JMS":  func() mq.Arrival { return mq.Arrival{Message: &mq.Message{JMS: &mq.JMS{}}, Delay: time.Hour} },
		"void headers": withHeaders(func() any { return nil }),
		"empty tables": withHeaders(func() any { return mq.Table{} }),
		"small tables": withHeaders(func() any { return mq.Table{"": nil} }),
		"empty arrays": withHeaders(func() any { return []any{} }),
	} {
		t.Run(name, func(t *testing.T) {
			budget := NewBudget(1 << 30)
			s, _ := open(t, unlimited, budget)
			pooltest.CheckCharge(t, func() (keep any, charged int64) {
				for range 2000 {
					if _, err := s.Add(arrival(), false); err != nil {
						t.Fatal(err)
					}
				}
				return s, budget.Used()
			})
		})
	}
}

func TestABodyInManyQueuesCountsOnce(t *testing.T) {
	budget, m := NewBudget(32<<20), &mq.Message{Body: make([]byte, 1<<20)}
	var stores []*Store
	for range 100 {
		s, _ := open(t, unlimited, budget)
		if _, err := s.Add(mq.Arrival{Message: m}, false); err != nil {
			t.Fatal(err)
		}
		stores = append(stores, s)
	}
	for i, s := range stores {
		if want := int64(len(m.Body) + (len(stores)-i)*overhead); budget.Used() != want {
			t.Fatalf("after %d queues have closed, %d bytes are used, want %d", i, budget.Used(), want)
		}
		s.Close()
	}
	if budget.Used() != 0 {
		t.Errorf("%d bytes remain", budget.Used())
	}
}
