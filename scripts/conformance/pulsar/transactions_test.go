package conformance

import (
	"testing"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

func TestJavaTransactions(t *testing.T) {
	c, at := startFlotilla(t)
	t.Run("features", func(t *testing.T) { t.Log(clienttest.Output(t, java(t, "Transactions", at.service, at.admin))) })
	t.Run("kills", func(t *testing.T) { t.Log(c.UnderKills(t, "ready", java(t, "Transform", at.service, at.admin))) })
}
