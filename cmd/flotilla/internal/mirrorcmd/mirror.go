package mirrorcmd

import (
	"cmp"
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func MirrorCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:     "mirror",
		Short:   "Copy topics from Kafka or Flotilla with the same offsets",
		Long:    "Manage mirrors. Run these commands against the target, which pulls from the source's Kafka listeners.",
		Example: "  flotilla mirror create dr --source east-1:9092 --topics 'orders.*'\n  flotilla mirror status",
	}, mirrorCreateCommand(a), mirrorStatusCommand(a), mirrorPromoteCommand(a),
		mirrorVerb(a, "pause", "Stop copying; the topics stay read-only", (*client.Admin).PauseMirror),
		mirrorVerb(a, "resume", "End a pause, and retry stopped partitions", (*client.Admin).ResumeMirror),
		mirrorVerb(a, "delete", "Delete a mirror whose topics are promoted or deleted", (*client.Admin).DeleteMirror))
}

func mirrorCreateCommand(a *cli.App) *cobra.Command {
	var spec client.MirrorSpec
	var source cli.MirrorSourceFlags
	cmd := &cobra.Command{
		Use:     "create NAME",
		Short:   "Start to copy topics with their settings, offsets and other state",
		Example: "  flotilla mirror create dr --source east-1:9092 --topics 'orders.*' --bandwidth 50MiB",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(source.Brokers) == 0 || spec.Topics == "" {
				return cli.UsageErrorf("--source and --topics are required")
			}
			spec.Name = args[0]
			if spec.Source, err = source.Load(); err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				m, err := admin.CreateMirror(cmd.Context(), spec)
				if err != nil {
					return err
				}
				return emitMirror(a, "created", m)
			})
		},
	}
	f := cmd.Flags()
	source.Register(f, "source", "Kafka addresses of the source, as host:port")
	f.StringVar(&spec.Topics, "topics", "", "regular expression for whole topic names")
	f.StringVar(&spec.Groups, "groups", "", "regular expression for the groups whose offsets are copied; empty: all")
	f.BoolVar(&spec.ACLs, "acls", false, "copy the ACLs of these topics and groups")
	f.StringVar(&spec.Options.Tenants, "tenants", "",
		"regular expression for the tenants that are copied with their users, ACLs, quotas and topics; empty: none")
	f.BoolVar(&spec.Options.Users, "users", false, "copy the users with their passwords, and all ACLs")
	f.BoolVar(&spec.Options.Quotas, "quotas", false, "copy the quotas")
	f.BoolVar(&spec.Options.Settings, "cluster-settings", false, "copy the cluster-wide settings that concern clients")
	f.Var((*cli.ByteSize)(&spec.BytesPerSecond), "bandwidth", "bytes per second for the whole cluster; 0: no limit")
	return cmd
}

func mirrorStatusCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "status [NAME]",
		Short:   "Show the lag and problems of all mirrors, or the partitions of one",
		Example: "  flotilla mirror status\n  flotilla mirror status dr -o json | jq '.[0].lagSeconds'",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 {
				return cli.UsageErrorf("give one mirror, or no argument for all")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.MirrorStatus(cmd.Context(), cmp.Or(args...))
				if err != nil {
					return err
				}
				views := make([]mirrorJSON, len(list))
				for i, m := range list {
					views[i] = mirrorToJSON(m)
				}
				return a.Emit(views, func(w io.Writer) { writeMirrors(w, views, len(args) == 1) })
			})
		},
	}
}

func mirrorVerb(
	a *cli.App, verb, short string, call func(*client.Admin, context.Context, string) (client.Mirror, error),
) *cobra.Command {
	return &cobra.Command{
		Use:     verb + " NAME",
		Short:   short,
		Example: "  flotilla mirror " + verb + " dr",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				m, err := call(admin, cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return emitMirror(a, verb+"d", m)
			})
		},
	}
}
