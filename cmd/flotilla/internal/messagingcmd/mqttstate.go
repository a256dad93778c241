package messagingcmd

import (
	"context"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// mqttDetailsJSON is the JSON of mqtt session.
type mqttDetailsJSON struct {
	mqttSessionJSON
	Filters    []client.MQTTSubscription `json:"filters"`
	Will       *client.MQTTWill          `json:"will,omitempty"`
	Mirror     string                    `json:"mirror,omitempty"`
	Backlogs   []client.MQTTBacklog      `json:"backlogs"`
	MoreTopics bool                      `json:"moreTopics"`
}

func mqttSessionCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "session CLIENT-ID",
		Short:   "Show the subscriptions, backlog and will of an MQTT session",
		Example: "  flotilla mqtt session sensor-17",
		Args:    cli.ExactArgs("CLIENT-ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				d, err := admin.DescribeMQTTSession(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				view := mqttDetailsJSON{mqttSessionToJSON(&d.MQTTSession), cli.OrEmpty(d.Filters), d.Will, d.Mirror,
					cli.OrEmpty(d.Backlogs), d.MoreTopics}
				return a.Emit(view, func(w io.Writer) { writeMQTTDetails(w, &view) })
			})
		},
	}
}

func writeMQTTDetails(w io.Writer, d *mqttDetailsJSON) {
	writeMQTTSessions(w, []mqttSessionJSON{d.mqttSessionJSON})
	if d.Mirror != "" {
		cli.Printf(w, "\nThe session follows the mirror %s.\n", d.Mirror)
	}
	if will := d.Will; will != nil {
		cli.Printf(w, "\nWill: %s to %s, QoS %d, retain %t, delay %d s\n", cli.KnownBytes(will.PayloadBytes), will.Topic,
			will.QoS, will.Retain, will.DelayMs/1000)
	}
	if len(d.Filters) > 0 {
		fmt.Fprintln(w)
		t := cli.NewTable("FILTER", "QOS", "NO LOCAL", "RETAIN AS PUBLISHED")
		for _, s := range d.Filters {
			t.Row(s.Filter, s.QoS, s.NoLocal, s.RetainAsPublished)
		}
		t.Write(w)
	}
	if len(d.Backlogs) > 0 {
		fmt.Fprintln(w)
		t := cli.NewTable("TOPIC", "BACKLOG", "IN FLIGHT", "OLDEST")
		for _, b := range d.Backlogs {
			t.Row(b.Topic, cli.Known(b.Messages), cli.Known(b.InFlight), cli.LagTime(b.AgeMs))
		}
		t.Write(w)
	}
	if d.MoreTopics {
		fmt.Fprintln(w, "The session may read further topics.")
	}
}

// mqttRetainedJSON is the JSON of mqtt retained. A payload that is not UTF-8 is in PayloadBase64. ExpiresMs is -1 for a
// message that does not expire.
type mqttRetainedJSON struct {
	Topic         string `json:"topic"`
	Payload       string `json:"payload,omitempty"`
	PayloadBase64 []byte `json:"payloadBase64,omitempty"`
	QoS           int    `json:"qos"`
	ContentType   string `json:"contentType,omitempty"`
	ClientID      string `json:"clientId"`
	PublishedMs   int64  `json:"publishedMs"`
	ExpiresMs     int64  `json:"expiresMs"`
}

func mqttRetainedCommand(a *cli.App) *cobra.Command {
	var filter string
	cmd := &cobra.Command{
		Use:   "retained",
		Short: "List retained MQTT messages",
		Long: `List the retained messages of your tenant that you may read, in the order of their topics. The table
shows the beginning of each payload, and the JSON output all of it.`,
		Example: "  flotilla mqtt retained\n  flotilla mqtt retained --filter 'sensors/+/state' -o json",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := listRetained(cmd.Context(), admin, filter)
				if err != nil {
					return err
				}
				return a.Emit(cli.OrEmpty(list), func(w io.Writer) { writeRetained(w, list) })
			})
		},
	}
	cmd.Flags().StringVar(&filter, "filter", "#", "MQTT topic filter")
	cli.CLIOnly(cmd, "filter")
	return cmd
}

func listRetained(ctx context.Context, admin *client.Admin, filter string) (list []mqttRetainedJSON, _ error) {
	for m, err := range admin.MQTTRetained(ctx, filter) {
		if err != nil {
			return nil, err
		}
		view := mqttRetainedJSON{Topic: m.Topic, QoS: m.QoS, ContentType: m.ContentType, ClientID: m.ClientID,
			PublishedMs: cli.MillisOf(m.Published), ExpiresMs: cli.MillisOf(m.Expires)}
		if utf8.Valid(m.Payload) {
			view.Payload = string(m.Payload)
		} else {
			view.PayloadBase64 = m.Payload
		}
		list = append(list, view)
	}
	return list, nil
}

func writeRetained(w io.Writer, list []mqttRetainedJSON) {
	t := cli.NewTable("TOPIC", "QOS", "PUBLISHED", "SIZE", "PAYLOAD")
	for _, m := range list {
		shown := fmt.Sprintf("%.60s", m.Payload)
		if m.PayloadBase64 != nil {
			shown = fmt.Sprintf("0x%.29x", m.PayloadBase64)
		}
		t.Row(m.Topic, m.QoS, cli.Since(m.PublishedMs), cli.KnownBytes(int64(len(m.Payload)+len(m.PayloadBase64))), shown)
	}
	t.Write(w)
}

func mqttDeleteRetainedCommand(a *cli.App) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete-retained TOPIC",
		Short: "Delete the retained message of an MQTT topic",
		Long: `Delete a retained message as an MQTT client does, by publishing an empty one. Current subscribers
receive that empty message. Confirm at the prompt, or pass --yes.`,
		Example: "  flotilla mqtt delete-retained sensors/17/state",
		Args:    cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error { return deleteRetained(cmd.Context(), a, admin, args[0], yes) })
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cli.CLIOnly(cmd, "yes")
	return cmd
}

func deleteRetained(ctx context.Context, a *cli.App, admin *client.Admin, topic string, yes bool) error {
	if err := a.Confirm(ctx, yes, fmt.Sprintf("delete the retained message of %q", topic)); err != nil {
		return err
	}
	deleted, err := admin.DeleteMQTTRetained(ctx, topic)
	if err != nil {
		return err
	}
	if !deleted {
		return cli.WithCode(cli.ExitNotFound, fmt.Errorf("the MQTT topic %q has no retained message", topic))
	}
	return a.Emit(struct {
		Deleted string `json:"deleted"`
	}{topic}, func(w io.Writer) { cli.Printf(w, "deleted the retained message of %s\n", topic) })
}
