package conformance

import (
	"testing"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

func TestStompPy(t *testing.T) {
	addr := clienttest.Start(t, "stomp").Balanced["stomp"]
	t.Log(clienttest.Output(t, clienttest.Command(t, clienttest.Built("jms-python/bin/python"), "stomp_app.py", addr)))
}
