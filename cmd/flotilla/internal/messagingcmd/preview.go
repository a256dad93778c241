package messagingcmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

type previewOptions struct{ exchange, mqttTopic, topic, key, vhost, headers string }

func routingPreviewCommand(a *cli.App) *cobra.Command {
	var o previewOptions
	cmd := &cobra.Command{
		Use:   "preview",
		Short: "Show where a message would go, without publishing it",
		Long: `Route a message through an exchange, to an MQTT topic or to a topic, and show the bindings that it
follows, the queues and partitions that would store it, and the MQTT subscriptions that match it.
Nothing is published. The result leaves out what you may not describe.`,
		Example: "  flotilla routing preview --exchange orders --key eu.created --headers '{\"tier\": 1}'\n" +
			"  flotilla routing preview --mqtt-topic sensors/7/temperature\n" +
			"  flotilla routing preview --topic orders --key ada",
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			given := cmd.Flags().Changed
			if err := o.check(given("exchange")); err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) (err error) {
				var p client.RoutePreview
				switch {
				case o.mqttTopic != "":
					p, err = admin.PreviewMQTT(cmd.Context(), o.mqttTopic)
				case o.topic != "":
					p, err = admin.PreviewKey(cmd.Context(), o.topic, []byte(o.key))
				default:
					p, err = admin.PreviewExchange(cmd.Context(), o.vhost, o.exchange, o.key, json.RawMessage(o.headers))
				}
				if err != nil {
					return err
				}
				return a.Emit(previewToJSON(&p), func(w io.Writer) { writePreview(w, &p) })
			})
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&o.exchange, "exchange", "", "the exchange to publish to; '' is the default exchange")
	fs.StringVar(&o.mqttTopic, "mqtt-topic", "", "the MQTT topic to publish to")
	fs.StringVar(&o.topic, "topic", "", "the topic to write to")
	fs.StringVar(&o.key, "key", "", "the routing key for --exchange, or the record key for --topic")
	fs.StringVar(&o.vhost, "vhost", "", "the virtual host of --exchange, if it is not /")
	fs.StringVar(&o.headers, "headers", "", "the message's headers for --exchange, as a JSON object")
	return cmd
}

// check is told whether --exchange was given, because the default exchange has the empty name.
func (o *previewOptions) check(exchangeGiven bool) error {
	toExchange, destinations := exchangeGiven || o.exchange != "", 0
	for _, given := range []bool{toExchange, o.mqttTopic != "", o.topic != ""} {
		if given {
			destinations++
		}
	}
	switch {
	case destinations != 1:
		return cli.UsageErrorf("use exactly one of --exchange, --mqtt-topic and --topic")
	case !toExchange && (o.vhost != "" || o.headers != ""):
		return cli.UsageErrorf("--vhost and --headers apply only to --exchange")
	case o.mqttTopic != "" && o.key != "":
		return cli.UsageErrorf("--key does not apply to --mqtt-topic, which is the record's key")
	}
	return nil
}

type (
	previewJSON struct {
		Hops        []hopJSON        `json:"hops"`
		Targets     []targetJSON     `json:"targets"`
		Subscribers []subscriberJSON `json:"subscribers"`
		Notes       []string         `json:"notes"`
	}
	hopJSON struct {
		From   string `json:"from"`
		Via    string `json:"via"`
		Key    string `json:"key"`
		ToKind string `json:"toKind"`
		To     string `json:"to"`
	}
	// targetJSON has the partition -1 for a volatile queue, and if the partition depends on the publisher.
	targetJSON struct {
		Queue     string `json:"queue"`
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		DelayMs   int64  `json:"delayMs"`
	}
	subscriberJSON struct {
		ClientID  string `json:"clientId"`
		Filter    string `json:"filter"`
		Connected bool   `json:"connected"`
	}
)

func previewToJSON(p *client.RoutePreview) previewJSON {
	view := previewJSON{[]hopJSON{}, []targetJSON{}, []subscriberJSON{}, cli.OrEmpty(p.Notes)}
	for _, h := range p.Hops {
		view.Hops = append(view.Hops, hopJSON(h))
	}
	for _, t := range p.Targets {
		view.Targets = append(view.Targets, targetJSON{t.Queue, t.Topic, t.Partition, t.Delay.Milliseconds()})
	}
	for _, s := range p.Subscribers {
		view.Subscribers = append(view.Subscribers, subscriberJSON(s))
	}
	return view
}

func writePreview(w io.Writer, p *client.RoutePreview) {
	if len(p.Hops) > 0 {
		t := cli.NewTable("FROM", "VIA", "KEY", "TO")
		for _, h := range p.Hops {
			t.Row(h.From, h.Via, cli.Dash(h.Key), h.ToKind+" "+cmp.Or(h.To, "(default)"))
		}
		t.Write(w)
		fmt.Fprintln(w)
	}
	writeTargets(w, p.Targets)
	if len(p.Subscribers) > 0 {
		t := cli.NewTable("MQTT CLIENT", "FILTER", "CONNECTED")
		for _, s := range p.Subscribers {
			t.Row(cmp.Or(s.ClientID, "(one member)"), s.Filter, s.Connected)
		}
		fmt.Fprintln(w)
		t.Write(w)
	}
	for _, note := range p.Notes {
		cli.Printf(w, "%s\n", note)
	}
}

func writeTargets(w io.Writer, targets []client.RouteTarget) {
	if len(targets) == 0 {
		fmt.Fprintln(w, "No queue or topic that you may describe would store the message.")
		return
	}
	t := cli.NewTable("QUEUE", "TOPIC", "PARTITION", "DELAY")
	for _, to := range targets {
		partition, delay := cli.Known(int64(to.Partition)), ""
		if to.Partition < 0 && to.Topic != "" {
			partition = "any"
		}
		if to.Delay > 0 {
			delay = to.Delay.Round(time.Millisecond).String()
		}
		t.Row(cli.Dash(to.Queue), cmp.Or(to.Topic, "(volatile)"), partition, cli.Dash(delay))
	}
	t.Write(w)
}
