package bufpool

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"
)

func TestBuffersAreReusedAndPoisoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(1 << maxShift)
		for n := 1 << maxShift; n > 1<<minShift; n -= n / 8 {
			b := p.Get(n)
			if len(b) != n || cap(b) > n+n/8 {
				t.Fatalf("%d bytes: length %d, capacity %d", n, len(b), cap(b))
			}
			p.Put(b)
			if bytes.Count(b, []byte{0xdb}) != n {
				t.Errorf("%d bytes are not poisoned", n)
			}
			again, other := p.Get(cap(b)), p.Get(n)
			if &again[0] != &b[0] || &other[0] == &b[0] || p.Bytes() != 0 {
				t.Errorf("%d bytes were not reused exactly once", n)
			}
		}
	})
}

func TestMemoryIsBoundedAndGivenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(10 << 10)
		for range 2 {
			for _, n := range []int{0, 1 << minShift, 1000, 1<<maxShift + 1, 4 << 10, 4 << 10, 4 << 10} {
				p.Put(make([]byte, n))
			}
			if got := p.Bytes(); got != 8<<10 {
				t.Errorf("the pool has %d bytes", got)
			}
			time.Sleep(emptyEvery + time.Second)
			if got := p.Bytes(); got != 0 {
				t.Errorf("the idle pool has %d bytes", got)
			}
		}
	})
}
