package groups

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
)

// opCommit is a commit from outside the group.
const opCommit = "commit"

// forwardCommit serves anywhere.Commit.
func (g *Groups) forwardCommit(ctx context.Context, name string, offsets []api.OffsetCommit) error {
	ctx, cancel := g.route.Deadline(ctx)
	defer cancel()
	_, err := g.callCoordinator(ctx, adminRequest{Op: opCommit, Group: name, Offsets: offsets})
	return err
}
