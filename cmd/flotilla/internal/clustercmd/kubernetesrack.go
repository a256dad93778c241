package clustercmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

// maxNodeBytes bounds the API server's response. Kubernetes stores objects of up to 1.5 MiB.
const maxNodeBytes = 8 << 20

type rackOptions struct {
	node, label, apiServer, credentials string
}

func setRackCommand(a *cli.App) *cobra.Command {
	var o rackOptions
	cmd := &cobra.Command{
		Use:   "set-rack SOURCE TARGET",
		Short: "Copy a configuration file, setting the rack to a node's zone",
		Long: `Copy the configuration file SOURCE to TARGET, and set broker.rack to a label of a Kubernetes node. If
the node lacks the label, the command prints a warning and leaves the rack unchanged.`,
		Example: "  flotilla kubernetes set-rack in.json out.json --node node-1 --api-server https://kubernetes.default.svc",
		Args:    cli.ExactArgs("SOURCE", "TARGET"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "" || o.node == "" || !strings.HasPrefix(o.apiServer, "https://") {
				return cli.UsageErrorf("%s needs SOURCE, --node, and an https URL in --api-server", cmd.CommandPath())
			}
			config, err := cli.ReadConfigFile(args[0], cli.AllOptions(cmd.Root()))
			if err != nil {
				return cli.WithCode(cli.ExitUsage, err)
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), a.Timeout)
			defer cancel()
			zone, err := o.readLabel(ctx)
			if err != nil {
				return fmt.Errorf("reading the zone of node %s: %w", o.node, err)
			}
			if zone == "" {
				cli.Printf(a.Stderr, "warning: node %s has no label %s, so the rack is not set\n", o.node, o.label)
			} else {
				config.Set("broker.rack", zone)
			}
			return config.WriteConfigAs(args[1])
		},
	}
	cmd.Flags().StringVar(&o.node, "node", "", "name of the node")
	cmd.Flags().StringVar(&o.label, "label", "topology.kubernetes.io/zone", "node label that holds the zone")
	cmd.Flags().StringVar(&o.apiServer, "api-server", "", "https URL of the Kubernetes API server")
	cmd.Flags().StringVar(&o.credentials, "credentials", "/var/run/secrets/kubernetes.io/serviceaccount",
		"directory with the service account's ca.crt and token")
	return cmd
}

// readLabel asks the API server once. The kubelet retries an init container that fails.
func (o *rackOptions) readLabel(ctx context.Context) (string, error) {
	trust, err := client.LoadTLS(o.credentials)
	if err != nil {
		return "", err
	}
	token, err := textfile.ReadFile(filepath.Join(o.credentials, "token"), textfile.MaxBytes)
	if err != nil {
		return "", err
	}
	address := strings.TrimSuffix(o.apiServer, "/") + "/api/v1/nodes/" + url.PathEscape(o.node)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	resp, err := (&http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return "", cli.WithCode(cli.ExitUnavailable, err)
	}
	defer resp.Body.Close()
	var body struct {
		Message  string // of an error
		Metadata struct{ Labels map[string]string }
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, maxNodeBytes)).Decode(&body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("the API server responded with %s: %s", resp.Status, cli.Dash(body.Message))
	}
	return body.Metadata.Labels[o.label], err
}
