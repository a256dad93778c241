package matrix

import (
	"context"
	"os"
	"syscall"

	"github.com/flotilla-log/flotilla/client"
)

func recoverQuorum(tr *trial) {
	e := tr.begin(*brokerBinary)
	e.cluster.place(1, 2, 3) // A leader has all that it has acknowledged.
	e.cluster.destroyMajority()
	e.cluster.recoverSurvivor()
	tr.verify(e)
}

// destroyMajority leaves only broker 1.
func (c *cluster) destroyMajority() {
	for i := 1; i < replicas; i++ {
		must(c.t, c.Signal(i, syscall.SIGSTOP)) // Neither outlives the other.
	}
	for i := 1; i < replicas; i++ {
		c.Kill(i)
		must(c.t, os.RemoveAll(c.Dir(i)))
	}
}

// recoverSurvivor returns when the recovery has finished.
func (c *cluster) recoverSurvivor() (report client.RecoveryReport) {
	root, err := client.New(c.Addrs()[:1], client.WithTLSDir(c.adminDir))
	must(c.t, err)
	defer func() { _ = root.Close() }()
	c.await(func(ctx context.Context) error {
		report, err = root.Admin().Recover(ctx, client.RecoverRequest{Lost: []int32{2, 3}, Execute: true})
		return err
	})
	c.t.Logf("the recovery took %v, and found %q", report.Finished.Sub(report.Started), report.Findings)
	return report
}
