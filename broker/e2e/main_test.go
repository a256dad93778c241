package e2e

import (
	"flag"
	"runtime"
	"strconv"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/leaks"
)

// Every goroutine that a broker started has ended when Shutdown or Kill has returned.
func TestMain(m *testing.M) {
	// Clusters mostly wait: for elections, clients and timeouts. So more of them run side by side than there are
	// processors, unless -parallel says how many.
	_ = flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0)))
	leaks.Main(m, leaks.OfBrokers()...)
}
