package precise

import (
	"sync"
	"testing"
	"time"
)

// How late a sleeper wakes is up to the machine, and is not tested.
func TestNobodyWakesEarlyOrNever(t *testing.T) {
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for _, d := range []time.Duration{-time.Second, 0, 1, 300 * time.Microsecond, 1, 2 * time.Millisecond} {
				began := time.Now()
				Sleep(d)
				if took := time.Since(began); took < d {
					t.Errorf("a sleep of %v took %v", d, took)
				}
			}
		})
	}
	wg.Wait()
}
