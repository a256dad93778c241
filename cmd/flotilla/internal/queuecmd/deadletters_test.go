package queuecmd

import (
	"testing"

	"github.com/flotilla-log/flotilla/client"
)

func TestDeadLetterCells(t *testing.T) {
	to := func(targets ...client.DeadLetterTarget) *client.DeadLetters {
		return &client.DeadLetters{Targets: targets}
	}
	for _, c := range []struct {
		onTheirWay int64
		letters    *client.DeadLetters
		count      int64
		routes     string
	}{
		{0, nil, 0, "not counted"},
		{0, to(), 0, "-"},
		{1, to(client.DeadLetterTarget{Topic: "a", Messages: 2}), 3, "to a"},
		{0, to(client.DeadLetterTarget{Topic: "a", Messages: 2, AtLeast: true}), 2, "to a; not all counted"},
		{0, to(client.DeadLetterTarget{Topic: "a", Messages: -1}), 0, "to a; not all counted"},
		{0, to(client.DeadLetterTarget{Topic: "a", Messages: -1}, client.DeadLetterTarget{Topic: "b", Messages: 4}),
			4, "to a, b; not all counted"},
		{0, &client.DeadLetters{Sources: []string{"a", "b", "c", "d"}, SourceCount: 200}, 0, "from a, b, c and 197 more"},
	} {
		got := countsJSON{QueueCounts: client.QueueCounts{Dead: c.onTheirWay}, DeadLetters: c.letters}
		if got.deadCount() != c.count || got.deadRoutes() != c.routes {
			t.Errorf("%+v: got %d and %q, want %d and %q", c.letters, got.deadCount(), got.deadRoutes(), c.count, c.routes)
		}
	}
}
