package broker

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/calls/callstest"
	"github.com/flotilla-log/flotilla/broker/route"
)

func TestCallsCarryEverything(t *testing.T) {
	callstest.Carry(t, methodStopping)
	callstest.Carry(t, route.SyncMethod)
	callstest.Carry(t, methodClock)
}

func FuzzCalls(f *testing.F) {
	callstest.Fuzz(f, callstest.TargetOf(methodStopping))
}
