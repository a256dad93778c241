package keyservice

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/calls/callstest"
)

func FuzzCalls(f *testing.F) {
	callstest.Fuzz(f,
		callstest.TargetOf(methodRead),
		callstest.TargetOf(methodAppend),
	)
}
