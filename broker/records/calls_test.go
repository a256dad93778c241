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
	f.Add([]byte{0, 1, 2, 3, 1, 1, 'a'})
	f.Fuzz(func(t *testing.T, b []byte) {
		callstest.Read(t, methodListOffset, b)
		callstest.Read(t, methodAppend, b)
		callstest.Read(t, methodFetch, b)
		callstest.Read(t, methodLease, b)
		callstest.Read(t, methodRound, b)
		callstest.Read(t, methodGather, b)
		callstest.Read(t, methodWatch, b)
	})
}
