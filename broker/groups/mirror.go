package groups

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
)

// ImportOffsets stores offsets for a group, on any broker. CodeGroupNotEmpty if the group has members.
func (g *Groups) ImportOffsets(ctx context.Context, name string, offsets []api.OffsetCommit) error {
	_, err := g.askCoordinator(ctx, adminRequest{Op: opSet, Group: name, Offsets: offsets})
	return err
}
