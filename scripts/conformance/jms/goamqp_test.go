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
	// These cases put a comma into their address. As in ActiveMQ, that names two queues, so each message arrives twice.
	const composite = "^TestIntegrationReceiverModeSecond$/^(3|1000)_roundtrip"
	cmd := clienttest.Command(t, "go", "-C", "../../..", "test", "-count=1", "-v", "-run", tests, "-skip", composite,
		"github.com/Azure/go-amqp")
	cmd.Env = append(os.Environ(), "AMQP_BROKER_ADDR=amqp://"+clienttest.Start(t, "amqp").Balanced["amqp"])
	t.Log(clienttest.Output(t, cmd))
}
