package main

import (
	"testing"
	"time"
)

func TestLongestWait(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	var w waits
	for _, second := range []int64{0, 1, 8, 9, 10, 11, 12, 13, 14, 15} {
		w.advanced(at(second))
	}
	w.completed(span{at(10), at(14)})
	for name, c := range map[string]struct{ from, to, want int64 }{
		"a gap that began earlier":      {2, 9, 7},
		"steady progress":               {8, 10, 1},
		"one late message among others": {9, 12, 4},
		"a stall that has not ended":    {14, 45, 30},
	} {
		got := w.longest(span{at(c.from), at(c.to)}).length()
		if got != time.Duration(c.want)*time.Second {
			t.Errorf("%s: got %s, want %d s", name, got, c.want)
		}
	}
}
