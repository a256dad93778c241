package main

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLedger(t *testing.T) {
	// Messages 0 and 1 share a key. Message 2 has another key. Message 3 is delayed and was not acknowledged.
	// A delivery is written as its ID, whose first character is the body; "!" settles it.
	for _, tc := range []struct {
		deliveries string
		guarantees []guarantee
		want       string
	}{
		{"2a 0a 1a 0a!", []guarantee{inOrder, storedOnce}, ""},
		{"1a 0a! 0b 2a", nil, ""},
		{"0a 2a", nil, "missing, first [1]"},
		{"1a 0a 2a", []guarantee{inOrder}, "out of order"},
		{"0a 0b 1a 2a", []guarantee{storedOnce}, "stored twice"},
		{"0a! 0a 1a 2a", nil, "after it was settled"},
		{"0a 1a 2a 3a", nil, "early"},
		{"0a 1a 2a 4a", nil, "never sent"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got error
			w := newWorkload(t.Context(), "test", &cluster{fail: func(err error) { got = cmp.Or(got, err) }}, 1)
			l := w.ledger()
			for _, key := range []string{"x", "x", "y"} {
				_, acknowledged := l.next(key, 0)
				acknowledged()
			}
			l.next("z", time.Hour)
			r := l.reader("reader", tc.guarantees...)
			for d := range strings.FieldsSeq(tc.deliveries) {
				time.Sleep(time.Second) // on the virtual clock
				id, settle := strings.CutSuffix(d, "!")
				if r.received(id[:1], id, time.Now()); settle {
					r.settled(id)
				}
			}
			got = cmp.Or(got, w.finish(t.Context()))
			if (got == nil) != (tc.want == "") || got != nil && !strings.Contains(got.Error(), tc.want) {
				t.Errorf("%s: got %v, want %q", tc.deliveries, got, tc.want)
			}
		})
	}
}

func TestRewindKeepsOnlyEarlierAcknowledgements(t *testing.T) {
	l := newWorkload(t.Context(), "test", &cluster{}, 1).untimedLedger()
	_, before := l.next("", 0)
	_, inFlight := l.next("", 0)
	before()
	rewind := l.mark()
	inFlight()
	_, after := l.next("", 0)
	after()
	rewind()
	_, restored := l.next("", 0)
	restored()
	if got, want := l.reader("reader").missing(), []int{0, 3}; !slices.Equal(got, want) {
		t.Errorf("the reader must receive %v, want %v", got, want)
	}
}

func TestRedeliveriesAreNoProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorkload(t.Context(), "test", &cluster{fail: func(err error) { t.Error(err) }}, 1)
		l := w.ledger()
		r := l.reader("stuck")
		w.loop(time.Second, func(int) error {
			_, acknowledged := l.next("", 0)
			acknowledged()
			r.received("0", "a", time.Now())
			return nil
		})
		if err := w.awaitProgress(t.Context()); err != nil {
			t.Errorf("first delivery: %v", err)
		}
		if err := w.awaitProgress(t.Context()); err == nil || !strings.Contains(err.Error(), `"stuck"`) {
			t.Errorf("got %v, want no progress of the reader", err)
		}
	})
}
