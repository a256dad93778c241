package topology

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

func TestLargePatternsGetAQuarterOfAProcessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all pacers
		pace := func(k tenancy.Key, text string) nameMatcher {
			p, err := compilePattern(text)
			if err != nil {
				t.Fatal(err)
			}
			return all.pace(t.Context(), k, p)
		}
		if _, paced := pace("a", `^orders\.`).(pacedPattern); paced {
			t.Error("an ordinary pattern is paced")
		}
		const large = `(?:.?){900}!`
		noisy, other := pace("a", large).(pacedPattern), pace("b", large).(pacedPattern)
		if !noisy.matches("x!") || noisy.matches("x") {
			t.Error("pacing has changed a result")
		}

		began := time.Now()
		var connections sync.WaitGroup
		for range 100 {
			connections.Go(func() { noisy.pacer.run(func() { <-time.After(10 * time.Millisecond) }) })
		}
		synctest.Wait()
		other.matches("x")
		if waited := time.Since(began); waited > 0 {
			t.Errorf("another tenant has waited %v", waited)
		}
		connections.Wait()
		if took := time.Since(began); took < 4*time.Second-pauseMin || took > 4*time.Second {
			t.Errorf("a second of work took %v, want 4 s", took)
		}
	})
}
