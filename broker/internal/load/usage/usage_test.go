package usage

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/calls/callstest"
)

func TestCallsCarryEverything(t *testing.T) { callstest.Carry(t, methodUsage) }

func FuzzCalls(f *testing.F) {
	f.Add([]byte{1, 8, 2, 2, 2, 2, 2, 2, 1, 0})
	f.Fuzz(func(t *testing.T, b []byte) { callstest.Read(t, methodUsage, b) })
}
