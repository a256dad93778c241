package metadata

import "testing"

func TestIncarnationsGrowWhateverTheClocksDo(t *testing.T) {
	ch := &change{s: new(State)}
	for i, step := range []struct {
		cmd  CreateTopic
		want int64
	}{
		{CreateTopic{}, 0},
		{CreateTopic{CreatedMs: 500}, 500},
		{CreateTopic{CreatedMs: 400}, 501},
		{CreateTopic{Incarnation: 900}, 900},
		{CreateTopic{Incarnation: 7}, 7},
		{CreateTopic{}, 0},
		{CreateTopic{CreatedMs: 600}, 901},
	} {
		if got := ch.takeIncarnation(&step.cmd); got != step.want {
			t.Errorf("topic %d has incarnation %d, want %d", i, got, step.want)
		}
	}
}
