package records

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/calls/callstest"
)

func TestCallsCarryEverything(t *testing.T) {
	callstest.Carry(t, methodListOffset)
	withUser := methodAppend // only the broker's own producers append through another broker, so these are not sent
	withUser.Request = func(f *calls.Fields, r *api.AppendRequest) {
		appendFields(f, r)
		calls.String(f, &r.User)
		calls.Bool(f, &r.Forward)
		calls.String(f, &r.DerivedTransactionalID)
	}
	callstest.Carry(t, withUser)
	callstest.Carry(t, methodLease)
	callstest.Carry(t, methodWatch)
}

func FuzzCalls(f *testing.F) {
	callstest.Fuzz(f,
		callstest.TargetOf(methodListOffset),
		callstest.TargetOf(methodAppend),
		callstest.TargetOf(methodFetch),
		callstest.TargetOf(methodLease),
		callstest.TargetOf(methodRound),
		callstest.TargetOf(methodGather),
		callstest.TargetOf(methodWatch),
	)
}
