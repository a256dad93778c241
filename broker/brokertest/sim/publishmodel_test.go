package sim

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestPublishModelFindsAnomalies(t *testing.T) {
	var p publishModel
	for _, outcome := range []error{nil, nil, mq.Refuse(mq.Full, "full")} {
		p.Stored(p.add("sender", cappedQueue), outcome)
	}
	for name, log := range map[string][]uint64{
		"correct": {0, 1}, "lost": {0}, "reordered": {1, 0}, "duplicated": {0, 1, 1}, "rejected": {0, 1, 2},
	} {
		if err := p.checkLog(log, []string{cappedQueue}, func(string, int) {}); (err == nil) != (name == "correct") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestUnfinishedRetriesMustBeWaiting(t *testing.T) {
	var p publishModel
	for range 3 {
		p.Stored(p.add("sender", fanout), nil)
	}
	p.messages[0].retried = true
	for name, waiting := range map[string][]uint64{"correct": {2, 1}, "one lost": {0, 2}, "both lost": nil} {
		if err := p.atRest(waiting); (err == nil) != (name == "correct") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
