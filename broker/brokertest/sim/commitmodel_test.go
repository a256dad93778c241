package sim

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestCommitRules(t *testing.T) {
	in, out := sighting{parcel{inputQueue, 1}, 1, mq.Token{Turn: 1}}, sighting{parcel{leftQueue, 1}, 2, mq.Token{Turn: 1}}
	for want, spoil := range map[string]func(*commitHistory){
		"<nil>":            func(h *commitHistory) { h.commits[1].err = mq.ErrOutcomeUnknown },
		"stored twice":     func(h *commitHistory) { h.seen = append(h.seen, sighting{out.parcel, 2, mq.Token{Offset: 4}}) },
		"redelivered":      func(h *commitHistory) { h.seen = append(h.seen, sighting{in.parcel, 1, mq.Token{Turn: 2}}) },
		"rolled back":      func(h *commitHistory) { h.commits[1].err = errors.New("refused") },
		"without its":      func(h *commitHistory) { h.seen = h.seen[:1] },
		"without a commit": func(h *commitHistory) { h.commits[2].err = errors.New("refused") },
	} {
		h := &commitHistory{seen: []sighting{in, out}, commits: []localCommit{{id: 1, sends: []parcel{in.parcel}},
			{id: 2, sends: []parcel{out.parcel}, acks: []sighting{in}}, {id: 3, acks: []sighting{out}}}}
		if spoil(h); !strings.Contains(fmt.Sprint(h.check()), want) {
			t.Errorf("got %v, want %q", h.check(), want)
		}
	}
}
