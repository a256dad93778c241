package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
)

func (a *app) mqttCommand() *cobra.Command {
	return groupOf(&cobra.Command{
		Use:     "mqtt",
		Short:   "List and delete MQTT sessions",
		Example: "  flotilla mqtt sessions\n  flotilla mqtt delete-sessions --offline-for 30d",
	}, a.mqttSessionsCommand(), a.mqttDeleteCommand())
}

func mqttFilterFlags(cmd *cobra.Command, filter *client.MQTTSessionFilter) {
	cmd.Flags().StringVar(&filter.Prefix, "prefix", "", "only client IDs that begin with this text")
	cmd.Flags().DurationVar(&filter.OfflineFor, "offline-for", 0, "only sessions without a connection for this long")
	cliOnly(cmd, "prefix", "offline-for")
}

func checkMQTTFilter(cmd *cobra.Command, filter client.MQTTSessionFilter) error {
	if cmd.Flags().Changed("offline-for") && filter.OfflineFor <= 0 {
		return usageErrorf("--offline-for must be positive")
	}
	return refuseEmpty(cmd, "prefix")
}

func (a *app) mqttSessionsCommand() *cobra.Command {
	var filter client.MQTTSessionFilter
	cmd := &cobra.Command{
		Use:   "sessions",
		Short: "List MQTT sessions",
		Long: `List the MQTT sessions of your tenant, with what the cluster stores for each. A session with an expiry
of 0 stores no deliveries, and only its shared subscriptions.`,
		Example: "  flotilla mqtt sessions\n  flotilla mqtt sessions --prefix sensor- --offline-for 7d",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkMQTTFilter(cmd, filter); err != nil {
				return err
			}
			return a.withAdmin(func(admin *client.Admin) error {
				sessions, err := admin.ListMQTTSessions(cmd.Context(), filter)
				if err != nil {
					return err
				}
				views := make([]mqttSessionJSON, len(sessions))
				for i := range sessions {
					views[i] = mqttSessionToJSON(&sessions[i])
				}
				return a.emit(views, func(w io.Writer) { writeMQTTSessions(w, views) })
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

func (a *app) mqttDeleteCommand() *cobra.Command {
	var d mqttDeletion
	cmd := &cobra.Command{
		Use:   "delete-sessions [CLIENT-ID...]",
		Short: "Delete MQTT sessions",
		Long: `Delete the named sessions, or those that --prefix and --offline-for select. A session loses its
subscriptions and its backlog, its client is disconnected, and its will is published. Confirm at the
prompt, or pass --yes.`,
		Example: "  flotilla mqtt delete-sessions sensor-17\n  flotilla mqtt delete-sessions --offline-for 30d --yes",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkMQTTFilter(cmd, d.filter); err != nil {
				return err
			}
			if filtered := d.filter != (client.MQTTSessionFilter{}); filtered == (len(args) > 0) {
				return usageErrorf("either name client IDs, or select sessions with --prefix or --offline-for")
			}
			d.named = args
			return a.withAdmin(func(admin *client.Admin) error { return a.deleteMQTTSessions(cmd.Context(), admin, d) })
		},
	}
	mqttFilterFlags(cmd, &d.filter)
	cmd.Flags().BoolVarP(&d.yes, "yes", "y", false, "skip the confirmation prompt")
	cliOnly(cmd, "yes")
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

func (a *app) deleteMQTTSessions(ctx context.Context, admin *client.Admin, d mqttDeletion) error {
	ids, err := d.clientIDs(ctx, admin)
	if err == nil && len(ids) > 0 {
		err = a.confirm(ctx, d.yes, "delete "+countMQTTSessions(ids))
	}
	if err != nil {
		return err
	}
	deleted, err := admin.DeleteMQTTSessions(ctx, ids, d.filter.OfflineFor)
	if err != nil {
		return fmt.Errorf("deleted %d of %s: %w", len(deleted), countMQTTSessions(ids), err)
	}
	err = a.emit(struct {
		Deleted []string `json:"deleted"`
	}{orEmpty(deleted)}, func(w io.Writer) { printf(w, "deleted %s\n", countMQTTSessions(deleted)) })
	for _, id := range d.named {
		if !slices.Contains(deleted, id) {
			return withCode(exitNotFound, fmt.Errorf("there is no MQTT session with the client ID %q", id))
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
		DisconnectedMs: millisOf(s.Disconnected), Subscriptions: s.Subscriptions, Unacknowledged: s.Unacknowledged,
		Bytes: s.Bytes}
	if s.Expiry >= 0 {
		view.ExpiryMs = s.Expiry.Milliseconds()
	}
	return view
}

func writeMQTTSessions(w io.Writer, sessions []mqttSessionJSON) {
	t := newTable("CLIENT ID", "USER", "OFFLINE SINCE", "EXPIRY", "SUBSCRIPTIONS", "UNACKNOWLEDGED", "SIZE")
	for _, s := range sessions {
		expiry := "none"
		if s.ExpiryMs >= 0 {
			expiry = (time.Duration(s.ExpiryMs) * time.Millisecond).String()
		}
		t.row(s.ClientID, dash(s.User), since(s.DisconnectedMs), expiry, s.Subscriptions, s.Unacknowledged,
			knownBytes(s.Bytes))
	}
	t.write(w)
}
