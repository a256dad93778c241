package replicas

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStuckDigestDelaysOthersForOneTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns digestTurns
		begin := func(want time.Duration) func() {
			t.Helper()
			began := time.Now()
			end := turns.begin()
			if waited := time.Since(began); waited != want {
				t.Errorf("waited %v, want %v", waited, want)
			}
			return end
		}
		endStuck := begin(0)
		begin(digestTurnMax)
		endStuck() // This must not end the second turn.
		begin(digestTurnMax)()
		begin(0)()
	})
}
