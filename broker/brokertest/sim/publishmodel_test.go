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
