package admin

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/calls/callstest"
)

func TestCallsCarryEverything(t *testing.T) {
	callstest.Carry(t, methodProblems)
	callstest.Carry(t, methodElect)
	callstest.Carry(t, methodClients)
	callstest.Carry(t, methodTenantClients)
	callstest.Carry(t, methodDiagnose)
}

func FuzzCalls(f *testing.F) {
	callstest.Fuzz(f,
		callstest.TargetOf(methodProblems),
		callstest.TargetOf(methodElect),
		callstest.TargetOf(methodClients),
		callstest.TargetOf(methodDiagnose),
	)
}
