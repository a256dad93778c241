package queues

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/calls/callstest"
)

// How long a worker waits is the business of the broker that it asks, so methodTake does not carry it.
func TestCallsCarryEverything(t *testing.T) {
	callstest.Carry(t, methodSettle)
	callstest.Carry(t, methodReady)
	callstest.Carry(t, methodWatch)
	callstest.Carry(t, methodNotice)
	callstest.Carry(t, methodLocks)
	callstest.Carry(t, methodAdmin)
}

func FuzzCalls(f *testing.F) {
	f.Add([]byte{0, 1, 2, 3, 1, 1, 'a'})
	f.Fuzz(func(t *testing.T, b []byte) {
		callstest.Read(t, methodTake, b)
		callstest.Read(t, methodSettle, b)
		callstest.Read(t, methodReady, b)
		callstest.Read(t, methodWatch, b)
		callstest.Read(t, methodNotice, b)
		callstest.Read(t, methodLocks, b)
		callstest.Read(t, methodAdmin, b)
	})
}
