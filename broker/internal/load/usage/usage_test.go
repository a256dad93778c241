package usage

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/calls/callstest"
)

func TestCallsCarryEverything(t *testing.T) { callstest.Carry(t, methodUsage) }

func FuzzCalls(f *testing.F) {
	callstest.Fuzz(f, callstest.TargetOf(methodUsage))
}
