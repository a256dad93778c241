package securitycmd

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

type certsOptions struct {
	dir  string
	days int
	// gossipKnown says that this run has generated the gossip key, or has said where it comes from.
	gossipKnown bool
}

// certsReport is what a command has written.
type certsReport struct {
	Dir string `json:"dir"`
	// NewAuthority says that there was no certificate authority yet.
	NewAuthority bool `json:"newAuthority"`
}

func CertsCommand(a *cli.App) *cobra.Command {
	var o certsOptions
	cmd := cli.GroupOf(&cobra.Command{
		Use:   "certs",
		Short: "Generate TLS certificates and keys",
		Long: `Generate TLS certificates and keys for brokers and clients.

The first run creates a certificate authority (CA) in --dir. Do not copy that directory to the
brokers: anyone with ca.key can issue a certificate for any user. Give each broker and client only
its own subdirectory.

Certificates from another CA also work. File names follow Kubernetes and cert-manager: ca.crt,
tls.crt, tls.key. A broker certificate must include the DNS name broker-ID.flotilla.internal in
addition to the names that clients use. All brokers need the same gossip.key. It is copied from
--dir, so rotate it there too.`,
		Example: " flotilla certs cluster 10.0.0.1 10.0.0.2 10.0.0.3 # three brokers and an administrator\n  flotilla " +
			"certs broker 1 10.0.0.1 kafka-1.example.com    # flotilla-certs/broker-1, for --tls-dir of broker 1\n  " +
			"flotilla certs client alice                             # flotilla-certs/client-alice, for --tls-dir of all " +
			"other commands",
	}, certsClusterCommand(a, &o), certsBrokerCommand(a, &o), certsClientCommand(a, &o))
	cmd.PersistentFlags().StringVar(&o.dir, "dir", "flotilla-certs",
		"directory for the certificate authority and generated certificates")
	cmd.PersistentFlags().IntVar(&o.days, "days", 365, "certificate validity in days")
	return cmd
}

func certsClusterCommand(a *cli.App, o *certsOptions) *cobra.Command {
	return &cobra.Command{
		Use:   "cluster HOST...",
		Short: "Generate certificates for all brokers and an administrator",
		Long: `Generate a certificate directory for each broker, and one for the client admin. Brokers get the IDs
1, 2, 3 and so on in argument order. Separate multiple names or addresses of one broker with commas.
Existing directories are left unchanged.`,
		Example: "  flotilla certs cluster 10.0.0.1 10.0.0.2 10.0.0.3\n  flotilla certs cluster " +
			"10.0.0.1,kafka-1.example.com 10.0.0.2,kafka-2.example.com",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.UsageErrorf("%s needs the hosts of the brokers", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			for i, hosts := range args {
				id := strconv.Itoa(i + 1)
				err := issue(a, o, "broker-"+id, true, func(ca *secure.Authority, dir string) error {
					return ca.IssueBroker(dir, id, strings.Split(hosts, ","), o.lifetime())
				})
				if err != nil {
					return err
				}
			}
			return issue(a, o, "client-admin", true, func(ca *secure.Authority, dir string) error {
				return ca.IssueClient(dir, "admin", o.lifetime())
			})
		},
	}
}

func certsBrokerCommand(a *cli.App, o *certsOptions) *cobra.Command {
	return &cobra.Command{
		Use:   "broker ID HOST...",
		Short: "Generate a broker certificate and keys",
		Long: `Generate a broker certificate and keys. List every host name and IP address that clients connect to.
localhost and the loopback addresses are always included.`,
		Example: "  flotilla certs broker 1 10.0.0.1 kafka-1.example.com",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < 2 {
				return cli.UsageErrorf("%s needs the ID of the broker and a host at which clients reach it", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			id, err := strconv.ParseInt(args[0], 10, 32)
			if err != nil || id < 0 {
				return cli.UsageErrorf("%q is not a broker ID: use a number, 0 or greater", args[0])
			}
			return issue(a, o, fmt.Sprintf("broker-%d", id), false, func(ca *secure.Authority, dir string) error {
				return ca.IssueBroker(dir, strconv.FormatInt(id, 10), args[1:], o.lifetime())
			})
		},
	}
}

func certsClientCommand(a *cli.App, o *certsOptions) *cobra.Command {
	return &cobra.Command{
		Use:     "client NAME",
		Short:   "Generate a client certificate and key",
		Long:    "Generate a client certificate and key for the principal User:NAME.",
		Example: "  flotilla certs client alice\n  flotilla --tls-dir flotilla-certs/client-alice topic list",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			if args[0] == "" || filepath.Base(args[0]) != args[0] {
				return cli.UsageErrorf("invalid client name %q: it must be usable as a directory name", args[0])
			}
			return issue(a, o, "client-"+args[0], false, func(ca *secure.Authority, dir string) error {
				return ca.IssueClient(dir, args[0], o.lifetime())
			})
		},
	}
}

func (o *certsOptions) lifetime() time.Duration { return time.Duration(o.days) * 24 * time.Hour }

// issue has f make the certificate and what belongs to it, in the directory name below --dir. With keep, a directory
// that has a certificate already stays as it is.
func issue(a *cli.App, o *certsOptions, name string, keep bool, f func(ca *secure.Authority, dir string) error) error {
	if o.days < 1 || o.days > 3650 {
		return cli.UsageErrorf("--days is %d: it must be from 1 to 3650", o.days)
	}
	ca, made, err := secure.OpenAuthority(o.dir)
	if err != nil {
		return err
	}
	report := certsReport{Dir: filepath.Join(o.dir, name), NewAuthority: made}
	if _, err := os.Stat(filepath.Join(report.Dir, secure.CertFile)); keep && err == nil {
		return nil
	}
	if err := f(ca, report.Dir); err != nil {
		return err
	}
	mayBeStale := strings.HasPrefix(name, "broker-") && !made && !o.gossipKnown
	o.gossipKnown = true
	return a.Emit(report, func(w io.Writer) {
		if made {
			fmt.Fprintf(w, "created a certificate authority in %s: keep ca.key secret and back it up\n", o.dir)
		}
		fmt.Fprintf(w, "wrote %s\n", report.Dir)
		if mayBeStale {
			fmt.Fprintf(w, "copied %s: if the brokers' key was rotated since, replace both files with theirs\n",
				filepath.Join(o.dir, secure.GossipFile))
		}
	})
}
