package amqp

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// A client that tracks its outstanding messages must learn each outcome exactly once, and without delay.
func TestConfirmsInAnyOrder(t *testing.T) {
	joined := 0
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var cs confirms
		want, got := map[uint64]bool{}, map[uint64]bool{}
		for base := 1; base < 50; base += 5 {
			for _, i := range random.Perm(5) {
				o := outcome{uint64(base + i), random.IntN(5) > 0}
				if cs.outcomes, want[o.sequence] = append(cs.outcomes, o), o.stored; random.IntN(4) > 0 {
					continue
				}
				in := input{read: bytes.NewReader(cs.appendFrames(nil, 1)).Read}
				for f, err := in.next(frameMax); err == nil; f, err = in.next(frameMax) {
					r := mq.Reader{Rest: f.payload}
					stored, last := method(r.Uint32()) == basicAck, r.Uint64()
					first := last
					if r.Uint8() == 1 {
						first, joined = uint64(len(got)+1), joined+1
					}
					for n := first; n <= last; n++ {
						if _, twice := got[n]; twice {
							t.Fatalf("seed %d: %d is confirmed twice", seed, n)
						}
						got[n] = stored
					}
				}
				if !maps.Equal(got, want) {
					t.Fatalf("seed %d: got %v, want %v", seed, got, want)
				}
			}
		}
	}
	if joined == 0 {
		t.Error("no confirms were joined")
	}
}

func TestLedgerMatchesAList(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	var l ledger
	var model []uint64
	for last := uint64(1); last < 5000; last++ {
		l.add(unacked{tag: last, settler: fakeHandle{}})
		model = append(model, last)
		tag, multiple := last-min(last-1, random.Uint64N(12)), random.IntN(8) == 0
		var want []uint64
		at := slices.Index(model, tag)
		if at >= 0 && multiple {
			want = slices.Clone(model[:at+1])
		} else if at >= 0 {
			want = []uint64{tag}
		}
		got, known := l.take(nil, tag, multiple, mq.Ack)
		if known != (at >= 0) || !slices.EqualFunc(got, want, func(u unacked, tag uint64) bool { return u.tag == tag }) {
			t.Fatalf("take(%d, %t) of %v: %v", tag, multiple, model, got)
		}
		if random.IntN(5) == 0 {
			l.restore(got)
		} else {
			model = slices.DeleteFunc(model, func(tag uint64) bool { return slices.Contains(want, tag) })
		}
		if len(l.entries) > 2*len(model) {
			t.Fatalf("%d entries for %d deliveries", len(l.entries), len(model))
		}
	}
}

func TestOversizedHeadersAreOmitted(t *testing.T) {
	m := &mq.Message{Properties: mq.Properties{Headers: mq.Table{"small": "a", "large": make([]byte, frameMax)}}}
	d := &mq.Delivery{Message: m, Count: 3, Counted: true}
	r := mq.Reader{Rest: appendContentHeader(nil, 1, d)[framePrefix+12:]}
	want := mq.Table{"small": "a", "x-omitted-headers": int64(1), "x-delivery-count": int64(2)}
	if got := r.Properties().Headers; !reflect.DeepEqual(got, want) || len(m.Headers) != 2 {
		t.Errorf("got %.40v", got)
	}
}
