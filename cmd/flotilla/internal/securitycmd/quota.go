package securitycmd

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

type quotaJSON struct {
	User     string             `json:"user,omitempty"`
	ClientID string             `json:"clientId,omitempty"`
	Address  string             `json:"address,omitempty"`
	Limits   map[string]float64 `json:"limits"`
}

// quotaEntity names whom a quota is for.
type quotaEntity struct{ principal, clientID, address string }

func (e *quotaEntity) register(fs *pflag.FlagSet) {
	fs.SortFlags = false
	fs.StringVar(&e.principal, "principal", "",
		"user, such as User:alice; User:* for the per-user default")
	fs.StringVar(&e.clientID, "client-id", "",
		"client ID; * for the per-client default")
	fs.StringVar(&e.address, "address", "", "client IP address; * for the per-address default")
}

func (e *quotaEntity) quota(cmd *cobra.Command) (client.Quota, error) {
	if err := cli.RefuseEmpty(cmd, "principal", "client-id", "address"); err != nil {
		return client.Quota{}, err
	}
	if e.principal == "User:" {
		return client.Quota{}, cli.UsageErrorf("--principal User: names no user")
	}
	if e.principal == "" && e.clientID == "" && e.address == "" {
		return client.Quota{}, cli.UsageErrorf("--principal, --client-id or --address is needed")
	}
	return client.Quota{User: strings.TrimPrefix(e.principal, "User:"), ClientID: e.clientID, IP: e.address}, nil
}

func QuotaCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:   "quota",
		Short: "Manage client quotas",
		Long: `Manage Kafka-style client quotas, which apply per broker. A client that exceeds its quota is
throttled.

The first matching quota applies, in this order: user and client ID; user and default client ID;
user; default user and client ID; default user and default client ID; default user; client ID;
default client ID.`,
		Example: `  flotilla quota set --principal User:alice --produce-bytes 10MiB --fetch-bytes 50MiB
  flotilla quota set --principal 'User:*' --mutations 5
  flotilla quota list`,
	}, quotaListCommand(a), quotaSetCommand(a), quotaRemoveCommand(a))
}

func quotaListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List quotas",
		Example: "  flotilla quota list -o json",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.ListQuotas(cmd.Context())
				if err != nil {
					return err
				}
				view := []quotaJSON{}
				for _, q := range list {
					view = append(view, quotaJSON{User: q.User, ClientID: q.ClientID, Address: q.IP, Limits: q.Limits})
				}
				return a.Emit(view, func(w io.Writer) {
					t := cli.NewTable("USER", "CLIENT ID", "ADDRESS", "LIMIT", "VALUE")
					for _, q := range view {
						for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
							t.Row(cli.Dash(q.User), cli.Dash(q.ClientID), cli.Dash(q.Address), key, fmt.Sprintf("%.10g", q.Limits[key]))
						}
					}
					t.Write(w)
				})
			})
		},
	}
}

func quotaSetCommand(a *cli.App) *cobra.Command {
	var e quotaEntity
	var produce, fetch cli.ByteSize
	var requests, mutations, connections float64
	cmd := &cobra.Command{
		Use:   "set",
		Short: "Set quota limits",
		Long:  "Set per-broker quota limits. Limits that are not specified keep their values.",
		Example: `  flotilla quota set --principal User:alice --client-id import --produce-bytes 1MiB
  flotilla quota set --address '*' --connections 20`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			q, err := e.quota(cmd)
			if err != nil {
				return err
			}
			q.Limits = map[string]float64{}
			for flag, limit := range map[string]struct {
				key   string
				value float64
			}{
				"produce-bytes": {client.ProduceRate, float64(produce)}, "fetch-bytes": {client.FetchRate, float64(fetch)},
				"request-percentage": {client.RequestTime, requests}, "mutations": {client.MutationRate, mutations},
				"connections": {client.ConnectionRate, connections},
			} {
				if cmd.Flags().Changed(flag) {
					q.Limits[limit.key] = limit.value
				}
			}
			if len(q.Limits) == 0 {
				return cli.UsageErrorf("no limit is named")
			}
			return a.WithAdmin(func(admin *client.Admin) error { return setQuota(cmd.Context(), a, admin, q) })
		},
	}
	fs := cmd.Flags()
	e.register(fs)
	fs.Var(&produce, "produce-bytes", "bytes written per second (producer_byte_rate)")
	fs.Var(&fetch, "fetch-bytes", "bytes read per second (consumer_byte_rate)")
	fs.Float64Var(&requests, "request-percentage", 0,
		"request time as a percentage of one CPU (request_percentage)")
	fs.Float64Var(&mutations, "mutations", 0, "partitions created and deleted per second (controller_mutation_rate)")
	fs.Float64Var(&connections, "connections", 0,
		"new connections per second, only with --address (connection_creation_rate)")
	return cmd
}

func quotaRemoveCommand(a *cli.App) *cobra.Command {
	var e quotaEntity
	cmd := &cobra.Command{
		Use:   "delete [LIMIT...]",
		Short: "Delete some or all limits of a quota",
		Example: "  flotilla quota delete --principal User:alice\n  flotilla quota delete --principal User:alice " +
			"producer_byte_rate",
		RunE: func(cmd *cobra.Command, limits []string) error {
			q, err := e.quota(cmd)
			if err != nil {
				return err
			}
			return a.WithAdmin(func(admin *client.Admin) error {
				list, err := admin.ListQuotas(cmd.Context())
				if err != nil {
					return err
				}
				for _, is := range list {
					if is.User != q.User || is.ClientID != q.ClientID || is.IP != q.IP {
						continue
					}
					for _, key := range limits {
						if _, ok := is.Limits[key]; !ok {
							return cli.WithCode(cli.ExitNotFound, fmt.Errorf("there is no limit %s in this quota", key))
						}
					}
					if len(limits) == 0 {
						limits = slices.Sorted(maps.Keys(is.Limits))
					}
					return removeLimits(cmd.Context(), a, admin, is, limits)
				}
				return cli.WithCode(cli.ExitNotFound,
					fmt.Errorf("there is no such quota: see 'flotilla quota list'"))
			})
		},
	}
	e.register(cmd.Flags())
	return cmd
}
