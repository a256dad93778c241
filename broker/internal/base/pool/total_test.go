package pool

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

const mib = 1 << 20

// member is a pool whose own size is no limit.
type member struct {
	claim *Claim
	used  int64
}

func join(total *Total, kind Kind) *member {
	m := new(member)
	m.claim = total.Join(kind, func() int64 { return m.used })
	return m
}

func (m *member) free() int64 { return m.claim.Limit(1<<40, m.used) - m.used }

func (m *member) fill() int64 {
	for m.free() >= mib {
		m.used += mib
	}
	return m.used / mib
}

func TestIdlePoolsLendAndKeepTheirMinimum(t *testing.T) {
	total := NewTotal(100 * mib)
	a, b := join(total, Buffer), join(total, Buffer)
	if got := [2]int64{a.fill(), b.fill()}; got != [2]int64{98, 2} {
		t.Fatalf("the pools got %v MiB", got)
	}
	a.used = 0
	total.Refresh()
	total.SetUncounted(30*mib, 30*mib)
	if got := b.fill(); got != 68 {
		t.Errorf("beside 30 MiB that no pool counts, the second pool got %d MiB", got)
	}
	total.SetUncounted(500*mib, 500*mib)
	if got := a.fill(); got != 2 {
		t.Errorf("in an exceeded total, a pool got %d MiB", got)
	}
}

func TestStateTakesRoomBackFromBuffers(t *testing.T) {
	total := NewTotal(84 * mib)
	state, buffer := join(total, State), join(total, Buffer)
	buffer.fill()
	if got := state.fill(); got != 72 {
		t.Errorf("state got %d MiB", got)
	}
	if limit := buffer.used + buffer.free(); limit != 12*mib {
		t.Errorf("the buffer may keep %d bytes", limit)
	}
}

func TestAUserWhoFillsEveryPoolLeavesRoomInEach(t *testing.T) {
	total := NewTotal(320 * mib)
	var pools []*member
	for range 12 {
		pools = append(pools, join(total, State))
	}
	const item = 32 << 10
	for range 3 {
		for _, m := range pools {
			for m.used+item <= UserFactor*(m.free()-item) {
				m.used += item
			}
		}
		total.SetUncounted(100*mib, 100*mib)
	}
	for i, m := range pools {
		if m.used < mib || m.free() < m.used/UserFactor {
			t.Errorf("pool %d has %d bytes in use and %d free", i, m.used, m.free())
		}
	}
}

func TestPoolsOfOneKindNeverExceedTheTotal(t *testing.T) {
	for seed := range uint64(20) {
		random, total := rand.New(rand.NewPCG(seed, 0)), NewTotal(64*mib)
		var pools []*member
		for range 8 {
			pools = append(pools, join(total, Kind(seed%2)))
		}
		var peak int64
		for range 2000 {
			m, n := pools[random.IntN(len(pools))], random.Int64N(4*mib)
			if random.IntN(4) == 0 {
				m.used = max(m.used-n, 0)
			} else if n <= m.free() {
				m.used += n
			}
			total.Refresh()
			peak = max(peak, total.Counted())
		}
		if peak > 64*mib || peak < 48*mib {
			t.Errorf("seed %d: the pools held up to %d bytes", seed, peak)
		}
		for _, m := range pools {
			m.used = 0
		}
		total.Refresh()
		if d := total.Division(); d != (Division{Minimums: 16 * mib, Free: 48 * mib}) {
			t.Errorf("seed %d: empty pools leave %+v", seed, d)
		}
	}
}

func TestALedgerWithoutRoomKeepsOnlyItsReserve(t *testing.T) {
	l := NewLedger("groups", 1600, 0, nil)
	l.Room = func() int64 { return -1 }
	fill := func(name string) (bytes int) {
		ctx := WithUser(t.Context(), api.Principal{Type: api.UserPrincipal, Name: name})
		for ; ; bytes++ {
			if _, err := l.Reserve(ctx, fmt.Sprint(name, bytes), 1); err != nil {
				return bytes
			}
		}
	}
	if got := [2]int{fill("first"), fill("second")}; got != [2]int{175, 50} {
		t.Errorf("the users got %v of 1,600 bytes", got)
	}
}
