package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func clusterSettingsCommand(a *cli.App) *cobra.Command {
	var set, unset []string
	var broker int32
	cmd := &cobra.Command{
		Use:   "settings",
		Short: "Show or change dynamic broker settings",
		Long: `Show a broker's effective settings and their sources. --set and --unset change the cluster-wide
default, or the override of one broker with --broker. Changes take effect immediately and persist
across restarts.

Settings use Kafka's names. They cover topic and group defaults and background throttles; '-o json'
includes a description of each. Settings marked as fixed come from broker flags and require a
restart.`,
		Example: `  flotilla cluster settings
  flotilla cluster settings --set num.partitions=6 --unset log.retention.ms
  flotilla cluster settings --broker 2 --set log.cleaner.io.max.bytes.per.second=10000000`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			settings, err := cli.ParseSettings("--set", set)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("broker") && broker < 0 {
				return cli.UsageErrorf("--broker is %d: it must be 0 or greater", broker)
			}
			return brokerSettings(cmd.Context(), a, broker, settings, unset)
		},
	}
	fs := cmd.Flags()
	fs.Int32Var(&broker, "broker", -1, "broker ID; if omitted, --set and --unset apply cluster-wide")
	fs.StringArrayVar(&set, "set", nil, "setting KEY=VALUE; may be repeated")
	fs.StringArrayVar(&unset, "unset", nil, "setting KEY to reset to its default; may be repeated")
	cli.CLIOnly(cmd, "broker", "set", "unset")
	return cmd
}

type (
	brokerSettingsJSON struct {
		Broker   int32               `json:"broker"`
		Settings []brokerSettingJSON `json:"settings"`
	}
	brokerSettingJSON struct {
		Key           string `json:"key"`
		Value         string `json:"value"`
		Source        string `json:"source"`
		Fixed         bool   `json:"fixed"`
		Documentation string `json:"documentation,omitempty"`
	}
)

func brokerSettings(ctx context.Context, a *cli.App, broker int32, set map[string]string, unset []string) error {
	return a.WithAdmin(func(admin *client.Admin) error {
		var before client.BrokerSettings
		alters := len(set) > 0 || len(unset) > 0
		if alters {
			before, _ = cli.Before(ctx, a,
				func(ctx context.Context) (client.BrokerSettings, error) { return admin.BrokerSettings(ctx, broker) })
			if err := admin.AlterBrokerSettings(ctx, broker, set, unset); err != nil {
				return err
			}
		}
		got, err := admin.BrokerSettings(ctx, broker)
		if err != nil {
			return err
		}
		view := &brokerSettingsJSON{Broker: got.Broker, Settings: []brokerSettingJSON{}}
		for _, s := range got.Settings {
			view.Settings = append(view.Settings, brokerSettingJSON{Key: s.Key, Value: s.Value, Source: string(s.Source),
				Fixed: s.Fixed, Documentation: s.Documentation})
		}
		if !alters {
			return a.Emit(view, func(w io.Writer) { writeBrokerSettings(w, view) })
		}
		keys := slices.AppendSeq(slices.Clone(unset), maps.Keys(set))
		return a.Emit(view, func(w io.Writer) { writeSettingChanges(w, broker, keys, before, got) })
	})
}

// writeSettingChanges compares the effective values of keys on one broker. before is empty if it could not be read.
func writeSettingChanges(w io.Writer, broker int32, keys []string, before, after client.BrokerSettings) {
	values := func(of client.BrokerSettings) map[string]string {
		if len(of.Settings) == 0 {
			return nil
		}
		values := map[string]string{}
		for _, s := range of.Settings {
			if slices.Contains(keys, s.Key) {
				values[s.Key] = fmt.Sprintf("%s (%s)", cmp.Or(s.Value, "none"), s.Source)
			}
		}
		return values
	}
	was, is, subject := values(before), values(after), fmt.Sprint("the settings of broker ", broker)
	if broker < 0 {
		subject = "the cluster's settings"
	}
	var overridden []string
	for _, s := range after.Settings {
		if broker < 0 && s.Source == client.SourceOneBroker && slices.Contains(keys, s.Key) {
			overridden = append(overridden, s.Key)
			delete(was, s.Key)
			delete(is, s.Key)
		}
	}
	if len(overridden) < len(keys) {
		cli.WriteChanges(w, subject, was, is)
	}
	for _, key := range overridden {
		cli.Printf(w, "applied %s to the cluster, but broker %d keeps its own value\n", key, after.Broker)
	}
}

func writeBrokerSettings(w io.Writer, b *brokerSettingsJSON) {
	from := map[string]string{
		string(client.SourceConfigured): "static configuration", string(client.SourceAllBrokers): "set for all brokers",
		string(client.SourceOneBroker): "set for this broker",
	}
	fmt.Fprintf(w, "broker %d\n", b.Broker)
	t := cli.NewTable("SETTING", "VALUE", "FROM", "")
	for _, s := range b.Settings {
		source, ok := from[s.Source]
		if !ok {
			source = s.Source
		}
		t.Row(s.Key, cli.Dash(s.Value), source, map[bool]string{true: "fixed"}[s.Fixed])
	}
	t.Write(w)
}
