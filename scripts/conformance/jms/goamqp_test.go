package conformance

import (
	"os"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

// TestGoAMQP runs the tests of Azure's go-amqp that need a broker, at the version that the main module requires.
func TestGoAMQP(t *testing.T) {
	const tests = "^Test(Integration.*|.*SessionsOpenClose|.*WithCancelledContext|ReceiverModeFirst|SenderExactlyOnce|" +
		"ReceivingLotsOfSettledMessages|MultipleSendersSharedSession|DrainingLink|SenderNullValue)$"
	cmd := clienttest.Command(t, "go", "-C", "../../..", "test", "-count=1", "-v", "-run", tests,
		"github.com/Azure/go-amqp")
	cmd.Env = append(os.Environ(), "AMQP_BROKER_ADDR=amqp://"+clienttest.Start(t, "amqp").Balanced["amqp"])
	t.Log(clienttest.Output(t, cmd))
}
