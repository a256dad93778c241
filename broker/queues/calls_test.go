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
	callstest.Fuzz(f,
		callstest.TargetOf(methodTake),
		callstest.TargetOf(methodSettle),
		callstest.TargetOf(methodReady),
		callstest.TargetOf(methodWatch),
		callstest.TargetOf(methodNotice),
		callstest.TargetOf(methodLocks),
		callstest.TargetOf(methodAdmin),
	)
}
