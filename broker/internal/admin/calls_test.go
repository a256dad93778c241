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
	f.Add([]byte{0, 1, 2, 3, 1, 1, 'a'})
	f.Fuzz(func(t *testing.T, b []byte) {
		callstest.Read(t, methodProblems, b)
		callstest.Read(t, methodElect, b)
		callstest.Read(t, methodClients, b)
		callstest.Read(t, methodDiagnose, b)
	})
}
