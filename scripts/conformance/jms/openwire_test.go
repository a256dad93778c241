package conformance

import (
	"testing"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

func TestOpenWireOptions(t *testing.T) {
	clienttest.Output(t, java(t, "OpenWire", clienttest.Start(t, "openwire").Balanced["openwire"]))
}
