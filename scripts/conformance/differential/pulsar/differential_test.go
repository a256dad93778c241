package pulsar

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

func TestDifferential(t *testing.T) {
	harness.Run(t, harness.Suite{Server: "Pulsar", StartReal: startPulsar, Open: open, Generate: generate,
		Explain: explain, GoldenSeeds: 20, Quiet: 200 * time.Millisecond, Parallel: 12})
}
