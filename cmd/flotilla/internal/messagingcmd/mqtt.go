package messagingcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func MQTTCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:     "mqtt",
		Short:   "List and delete MQTT sessions and retained messages",
		Example: "  flotilla mqtt sessions\n  flotilla mqtt retained --filter 'sensors/#'",
	}, mqttSessionsCommand(a), mqttSessionCommand(a), mqttDeleteCommand(a), mqttRetainedCommand(a),
		mqttDeleteRetainedCommand(a))
}

func mqttFilterFlags(cmd *cobra.Command, filter *client.MQTTSessionFilter) {
	cmd.Flags().StringVar(&filter.Prefix, "prefix", "", "only client IDs that begin with this text")
	cmd.Flags().DurationVar(&filter.OfflineFor, "offline-for", 0, "only sessions without a connection for this long")
	cli.CLIOnly(cmd, "prefix", "offline-for")
}

func checkMQTTFilter(cmd *cobra.Command, filter client.MQTTSessionFilter) error {
	if cmd.Flags().Changed("offline-for") && filter.OfflineFor <= 0 {
		return cli.UsageErrorf("--offline-for must be positive")
	}
	return cli.RefuseEmpty(cmd, "prefix")
}

func mqttSessionsCommand(a *cli.App) *cobra.Command {
	var filter client.MQTTSessionFilter
	cmd := &cobra.Command{
		Use:   "sessions",
		Short: "List MQTT sessions",
		Long: `List the MQTT sessions of your tenant, with what the cluster stores for each. A session with an expiry
of 0 stores no deliveries, and only its shared subscriptions.`,
		Example: "  flotilla mqtt sessions\n  flotilla mqtt sessions --prefix sensor- --offline-for 7d",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkMQTTFilter(cmd, filter); err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				sessions, err := admin.ListMQTTSessions(cmd.Context(), filter)
				if err != nil {
					return err
				}
				views := make([]mqttSessionJSON, len(sessions))
				for i := range sessions {
					views[i] = mqttSessionToJSON(&sessions[i])
				}
				return a.Emit(views, func(w io.Writer) { writeMQTTSessions(w, views) })
			})
		},
	}
	mqttFilterFlags(cmd, &filter)
	return cmd
}

// mqttDeletion has the arguments of mqtt delete-sessions.
type mqttDeletion struct {
	named  []string
	filter client.MQTTSessionFilter
	yes    bool
}

func mqttDeleteCommand(a *cli.App) *cobra.Command {
	var d mqttDeletion
	cmd := &cobra.Command{
		Use:   "delete-sessions [CLIENT-ID...]",
		Short: "Delete MQTT sessions",
		Long: `Delete the named sessions, or those that --prefix and --offline-for select. A session loses its
subscriptions and its backlog, its client is disconnected, and its will is published. Confirm at the
prompt, or pass --yes.`,
		Example: "  flotilla mqtt delete-sessions sensor-17\n  flotilla mqtt delete-sessions --offline-for 30d",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkMQTTFilter(cmd, d.filter); err != nil {
				return err
			}
			if filtered := d.filter != (client.MQTTSessionFilter{}); filtered == (len(args) > 0) {
				return cli.UsageErrorf("either name client IDs, or select sessions with --prefix or --offline-for")
			}
			d.named = args
			return a.WithAdmin(func(admin *client.Admin) error { return deleteMQTTSessions(cmd.Context(), a, admin, d) })
		},
	}
	mqttFilterFlags(cmd, &d.filter)
	cmd.Flags().BoolVarP(&d.yes, "yes", "y", false, "skip the confirmation prompt")
	cli.CLIOnly(cmd, "yes")
	return cmd
}

func (d *mqttDeletion) clientIDs(ctx context.Context, admin *client.Admin) (ids []string, _ error) {
	if len(d.named) > 0 {
		return d.named, nil
	}
	sessions, err := admin.ListMQTTSessions(ctx, d.filter)
	for i := range sessions {
		ids = append(ids, sessions[i].ClientID)
	}
	return ids, err
}

func deleteMQTTSessions(ctx context.Context, a *cli.App, admin *client.Admin, d mqttDeletion) error {
	ids, err := d.clientIDs(ctx, admin)
	if err == nil && len(ids) > 0 {
		err = a.Confirm(ctx, d.yes, "delete "+countMQTTSessions(ids))
	}
	if err != nil {
		return err
	}
	deleted, err := admin.DeleteMQTTSessions(ctx, ids, d.filter.OfflineFor)
	if err != nil {
		return fmt.Errorf("deleted %d of %s: %w", len(deleted), countMQTTSessions(ids), err)
	}
	err = a.Emit(struct {
		Deleted []string `json:"deleted"`
	}{cli.OrEmpty(deleted)}, func(w io.Writer) { cli.Printf(w, "deleted %s\n", countMQTTSessions(deleted)) })
	for _, id := range d.named {
		if !slices.Contains(deleted, id) {
			return cli.WithCode(cli.ExitNotFound, fmt.Errorf("there is no MQTT session with the client ID %q", id))
		}
	}
	return err
}

func countMQTTSessions(ids []string) string {
	if len(ids) == 1 {
		return "1 MQTT session"
	}
	return fmt.Sprintf("%d MQTT sessions", len(ids))
}

// mqttSessionJSON is the JSON of mqtt sessions. DisconnectedMs is -1 for a connected client, and ExpiryMs for no limit.
type mqttSessionJSON struct {
	ClientID       string `json:"clientId"`
	User           string `json:"user"`
	Connected      bool   `json:"connected"`
	DisconnectedMs int64  `json:"disconnectedMs"`
	ExpiryMs       int64  `json:"expiryMs"`
	Subscriptions  int    `json:"subscriptions"`
	Unacknowledged int    `json:"unacknowledged"`
	Bytes          int64  `json:"bytes"`
}

func mqttSessionToJSON(s *client.MQTTSession) mqttSessionJSON {
	view := mqttSessionJSON{ClientID: s.ClientID, User: s.User, Connected: s.Connected, ExpiryMs: -1,
		DisconnectedMs: cli.MillisOf(s.Disconnected), Subscriptions: s.Subscriptions, Unacknowledged: s.Unacknowledged,
		Bytes: s.Bytes}
	if s.Expiry >= 0 {
		view.ExpiryMs = s.Expiry.Milliseconds()
	}
	return view
}

func writeMQTTSessions(w io.Writer, sessions []mqttSessionJSON) {
	t := cli.NewTable("CLIENT ID", "USER", "OFFLINE SINCE", "EXPIRY", "SUBSCRIPTIONS", "IN FLIGHT", "SIZE")
	for _, s := range sessions {
		expiry := "none"
		if s.ExpiryMs >= 0 {
			expiry = (time.Duration(s.ExpiryMs) * time.Millisecond).String()
		}
		t.Row(s.ClientID, cli.Dash(s.User), cli.Since(s.DisconnectedMs), expiry, s.Subscriptions, s.Unacknowledged,
			cli.KnownBytes(s.Bytes))
	}
	t.Write(w)
}
