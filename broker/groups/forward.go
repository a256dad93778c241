package groups

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
)

// opCommit is a commit from outside the group.
const opCommit = "commit"

// forwardCommit serves anywhere.Commit.
func (g *Groups) forwardCommit(ctx context.Context, name string, offsets []api.OffsetCommit) error {
	ctx, cancel := g.route.Deadline(ctx)
	defer cancel()
	for {
		moved := g.route.WatchLeaders()
		_, err := g.askCoordinator(ctx, adminRequest{Op: opCommit, Group: name, Offsets: offsets})
		if !anywhere.Transient(err) || !moved(ctx) {
			return err
		}
	}
}
