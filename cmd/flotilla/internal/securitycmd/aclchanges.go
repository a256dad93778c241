package securitycmd

import (
	"context"
	"io"
	"slices"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// addACLs creates entries of one principal, and prints those that are new.
func addACLs(ctx context.Context, a *cli.App, admin *client.Admin, list []client.ACL) error {
	before, _ := cli.Before(ctx, a, func(ctx context.Context) ([]client.ACL, error) {
		return admin.ListACLs(ctx, client.ACL{Principal: list[0].Principal})
	})
	if err := admin.CreateACLs(ctx, list...); err != nil {
		return err
	}
	var added []aclJSON
	existed := 0
	for i, e := range list {
		switch {
		case slices.Contains(list[:i], e):
		case slices.Contains(before, e):
			existed++
		default:
			added = append(added, aclJSON(e))
		}
	}
	return a.Say(func(w io.Writer) {
		switch {
		case len(added) == 0:
			cli.Printf(w, "nothing changed: %s already existed\n", cli.Count(existed, "ACL"))
			return
		case existed > 0:
			cli.Printf(w, "added %s; %d already existed\n", cli.Count(len(added), "ACL"), existed)
		default:
			cli.Printf(w, "added %s\n", cli.Count(len(added), "ACL"))
		}
		writeACLs(w, added)
	})
}

func writeRemovedACLs(w io.Writer, removed []aclJSON) {
	if len(removed) == 0 {
		cli.Printf(w, "nothing changed: no ACL matches\n")
		return
	}
	cli.Printf(w, "removed %s\n", cli.Count(len(removed), "ACL"))
	writeACLs(w, removed)
}
