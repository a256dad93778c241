package replicas

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/calls/callstest"
)

func TestCallsCarryEverything(t *testing.T) {
	callstest.Carry(t, StatusMethod)
	callstest.Carry(t, methodDigests)
	callstest.Carry(t, methodCondemn)
	callstest.Carry(t, methodFiles)
	callstest.Carry(t, methodPiece)
	callstest.Carry(t, methodScrub)
}

func FuzzCalls(f *testing.F) {
	callstest.Fuzz(f,
		callstest.TargetOf(StatusMethod),
		callstest.TargetOf(methodDigests),
		callstest.TargetOf(methodCondemn),
		callstest.TargetOf(methodFiles),
		callstest.TargetOf(methodPiece),
		callstest.TargetOf(methodScrub),
	)
}
