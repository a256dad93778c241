package metadata

import (
	"testing"

	"github.com/flotilla-log/flotilla/partition/transport"
)

func TestDeprecatedMethodNumbers(t *testing.T) {
	named := [...]transport.Method{MethodPropose, MethodProgress, MethodPledge, MethodBootstrap}
	served := [...]transport.Method{methodPropose.inJSON, methodProgress.inJSON, methodPledge.inJSON,
		methodBootstrap.inJSON}
	if named != served {
		t.Errorf("the constants are %v, and brokers serve %v", named, served)
	}
}
