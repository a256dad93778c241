package groups

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/calls/callstest"
)

func TestCallsCarryEverything(t *testing.T) { callstest.Carry(t, methodAdmin) }

func FuzzCalls(f *testing.F) {
	callstest.Fuzz(f, callstest.TargetOf(methodAdmin))
}
