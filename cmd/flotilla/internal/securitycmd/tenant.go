package securitycmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TenantCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:   "tenant",
		Short: "Manage tenants and their limits",
		Long: `Manage tenants. A tenant has its own topics, queues, groups, users and ACLs, and its limits apply
across the cluster. Its users log in as USER@TENANT. The cluster must require TLS.`,
		Example: "  flotilla tenant create acme --admin alice --stored-bytes 100GiB < password.txt\n  flotilla tenant list",
	}, tenantCreateCommand(a), tenantListCommand(a), tenantDescribeCommand(a), tenantAlterCommand(a),
		tenantDeleteCommand(a))
}

// tenantFlags are shared by create and alter.
type tenantFlags struct {
	limits     client.TenantResources
	admin      string
	noPassword bool
}

func (f *tenantFlags) register(cmd *cobra.Command) {
	fs, l := cmd.Flags(), &f.limits
	fs.SortFlags = false
	fs.Int64Var(&l.Partitions, "partitions", 0, "limit on the partitions of all topics and queues; 0: none")
	fs.Var((*cli.ByteSize)(&l.StoredBytes), "stored-bytes", "limit on stored bytes, before replication; 0: none")
	fs.Int64Var(&l.Connections, "connections", 0, "limit on open connections; 0: none")
	fs.Var((*cli.ByteSize)(&l.ProduceBytesPerSecond), "produce-bytes", "limit on bytes written per second; 0: none")
	fs.Var((*cli.ByteSize)(&l.FetchBytesPerSecond), "fetch-bytes", "limit on bytes read per second; 0: none")
	fs.StringVar(&f.admin, "admin", "", "make this user an administrator, with the password on standard input")
	fs.BoolVar(&f.noPassword, "no-password", false, "do not set a password for --admin")
	cli.CLIOnly(cmd, "partitions", "stored-bytes", "connections", "produce-bytes", "fetch-bytes", "admin", "no-password")
}

func (f *tenantFlags) password(cmd *cobra.Command, stdin io.Reader) (string, error) {
	if f.noPassword && f.admin == "" {
		return "", cli.UsageErrorf("--no-password requires --admin")
	}
	if err := cli.RefuseEmpty(cmd, "admin"); err != nil || f.admin == "" || f.noPassword {
		return "", err
	}
	password, err := cli.FirstLine(cmd.Context(), stdin)
	if err != nil && !errors.Is(err, context.Canceled) {
		err = cli.WithCode(cli.ExitUsage, fmt.Errorf("the password on standard input: %w", err))
	}
	return password, err
}

func tenantCreateCommand(a *cli.App) *cobra.Command {
	var f tenantFlags
	cmd := &cobra.Command{
		Use:     "create NAME",
		Short:   "Create a tenant and its first administrator",
		Example: "  flotilla tenant create acme --admin alice --partitions 500 --produce-bytes 20MiB < password.txt",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			password, err := f.password(cmd, a.Stdin)
			if err != nil {
				return err
			}
			spec := client.TenantSpec{Name: args[0], Limits: f.limits, Admin: f.admin, Password: password}
			return a.WithAdmin(func(admin *client.Admin) error {
				tenant, err := admin.CreateTenant(cmd.Context(), spec)
				if err != nil {
					return err
				}
				return a.Emit(tenantView(tenant), func(w io.Writer) { writeCreatedTenant(w, tenant) })
			})
		},
	}
	f.register(cmd)
	return cmd
}

func tenantListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List tenants with their usage",
		Example: "  flotilla tenant list -o json",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				tenants, err := admin.ListTenants(cmd.Context())
				return emitTenants(a, tenants, err)
			})
		},
	}
}

func tenantDescribeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "describe NAME",
		Short:   "Show a tenant's administrators, limits and usage",
		Example: "  flotilla tenant describe acme",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithAdmin(func(admin *client.Admin) error {
				tenant, err := findTenant(cmd.Context(), admin, args[0])
				return emitTenant(a, tenant, err)
			})
		},
	}
}

func findTenant(ctx context.Context, admin *client.Admin, name string) (client.Tenant, error) {
	list, err := admin.ListTenants(ctx)
	if err != nil {
		return client.Tenant{}, err
	}
	for _, t := range list {
		if t.Name == name {
			return t, nil
		}
	}
	return client.Tenant{}, cli.WithCode(cli.ExitNotFound,
		fmt.Errorf("there is no tenant %q: see 'flotilla tenant list'", name))
}

// change holds the limits that the command line names.
func (f *tenantFlags) change(cmd *cobra.Command) client.TenantChange {
	given := func(flag string, value int64) *int64 {
		if cmd.Flags().Changed(flag) {
			return &value
		}
		return nil
	}
	return client.TenantChange{
		Admin:                 f.admin,
		Partitions:            given("partitions", f.limits.Partitions),
		StoredBytes:           given("stored-bytes", f.limits.StoredBytes),
		Connections:           given("connections", f.limits.Connections),
		ProduceBytesPerSecond: given("produce-bytes", f.limits.ProduceBytesPerSecond),
		FetchBytesPerSecond:   given("fetch-bytes", f.limits.FetchBytesPerSecond),
	}
}

func tenantAlterCommand(a *cli.App) *cobra.Command {
	var f tenantFlags
	cmd := &cobra.Command{
		Use:   "alter NAME",
		Short: "Change a tenant's limits or administrators",
		Long: `Change a tenant. Limits that are not specified keep their values. A limit below the present usage
deletes no data and closes no connections.`,
		Example: `  flotilla tenant alter acme --stored-bytes 200GiB --connections 0
  flotilla tenant alter acme --admin bob --remove-admin alice < password.txt`,
		Args: cli.ExactArgs("NAME"),
	}
	f.register(cmd)
	remove := cmd.Flags().String("remove-admin", "", "make this administrator an ordinary user")
	cli.CLIOnly(cmd, "remove-admin")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if err := cli.RefuseEmpty(cmd, "remove-admin"); err != nil {
			return err
		}
		change := f.change(cmd)
		if change.RemoveAdmin = *remove; change == (client.TenantChange{}) {
			return cli.UsageErrorf("name a limit, --admin or --remove-admin")
		}
		if change.Password, err = f.password(cmd, a.Stdin); err != nil {
			return err
		}
		return a.WithAdmin(func(admin *client.Admin) error {
			before, err := findTenant(cmd.Context(), admin, args[0])
			if err != nil {
				return err
			}
			tenant, err := admin.AlterTenant(cmd.Context(), args[0], change)
			if err != nil {
				return err
			}
			was, is := tenantValues(before), tenantValues(tenant)
			if change.Password != "" {
				key := "password of " + change.Admin
				was[key], is[key] = "(hidden)", "(new)"
			}
			return a.Emit(tenantView(tenant), func(w io.Writer) { cli.WriteChanges(w, "tenant "+tenant.Name, was, is) })
		})
	}
	return cmd
}

func tenantDeleteCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "delete NAME",
		Short:   "Delete a tenant with its users and ACLs",
		Example: "  flotilla tenant delete acme\n  flotilla tenant delete acme --force --yes",
		Args:    cli.ExactArgs("NAME"),
	}
	force := cmd.Flags().Bool("force", false, "also delete the tenant's topics and queues")
	cli.CLIOnly(cmd, "force")
	action := func(args []string) string {
		if *force {
			return "delete tenant " + args[0] + " and all its data"
		}
		return "delete tenant " + args[0]
	}
	return a.Confirming(cmd, action, func(ctx context.Context, admin *client.Admin, args []string) error {
		if _, err := findTenant(ctx, admin, args[0]); err != nil {
			return err
		}
		if err := admin.DeleteTenant(ctx, args[0], *force); err != nil {
			return err
		}
		return a.Emit(map[string]string{"deleted": args[0]},
			func(w io.Writer) { cli.Printf(w, "deleted tenant %s\n", args[0]) })
	})
}
