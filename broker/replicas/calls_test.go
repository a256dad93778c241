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
	f.Add([]byte{0, 1, 2, 3, 1, 1, 'a'})
	f.Fuzz(func(t *testing.T, b []byte) {
		callstest.Read(t, StatusMethod, b)
		callstest.Read(t, methodDigests, b)
		callstest.Read(t, methodCondemn, b)
		callstest.Read(t, methodFiles, b)
		callstest.Read(t, methodPiece, b)
		callstest.Read(t, methodScrub, b)
	})
}
