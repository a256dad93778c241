package keyservice

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/calls/callstest"
)

func FuzzCalls(f *testing.F) {
	f.Add([]byte{0, 1, 2, 3, 1, 1, 'a'})
	f.Fuzz(func(t *testing.T, b []byte) {
		callstest.Read(t, methodRead, b)
		callstest.Read(t, methodAppend, b)
	})
}
