package transactions

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/calls/callstest"
)

func TestCallsCarryEverything(t *testing.T) {
	callstest.Carry(t, methodRegister)
	callstest.Carry(t, methodMark)
	callstest.Carry(t, methodAdmin)
}

func FuzzCalls(f *testing.F) {
	callstest.Fuzz(f,
		callstest.TargetOf(methodRegister),
		callstest.TargetOf(methodMark),
		callstest.TargetOf(methodAdmin),
	)
}
