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
	f.Add([]byte{0, 1, 2, 3, 1, 1, 'a'})
	f.Fuzz(func(t *testing.T, b []byte) {
		callstest.Read(t, methodStopping, b)
	})
}
