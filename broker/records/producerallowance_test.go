package records_test

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/records"
)

func TestProducerAllowanceAtEveryPressure(t *testing.T) {
	const limit = 1000
	for used, want := range map[int64]int{0: 0, limit: 1000, 7 * limit / 4: 100, 9 * limit / 4: 10, 100 * limit: 10} {
		account := records.NewProducerMemory(limit, hclog.NewNullLogger()).Open("t")
		account.Add(used)
		if got := account.Allowance(); got != want {
			t.Errorf("with %d of %d bytes, a user may have %d producers, want %d", used, limit, got, want)
		}
	}
}
