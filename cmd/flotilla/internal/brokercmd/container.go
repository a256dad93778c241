package brokercmd

import (
	"cmp"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

const containerLong = `Run the default command of the container image.

If a configuration file or any FLOTILLA_BROKER_* variable other than FLOTILLA_BROKER_DATA_DIR is set,
this is 'flotilla broker'. Otherwise it is 'flotilla dev', without authentication, with these defaults:

  FLOTILLA_DEV_LISTEN_HOST=0.0.0.0
  FLOTILLA_DEV_ADVERTISE_HOST=localhost
  FLOTILLA_DEV_DIR=$FLOTILLA_BROKER_DATA_DIR/flotilla-dev`

const EnvDataDir = cli.EnvPrefix + "BROKER_DATA_DIR"

func ContainerCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "container",
		Short:   "Run a development cluster, or a broker if one is configured",
		Long:    containerLong,
		Example: "  FLOTILLA_DEV_ADVERTISE_HOST=ci-host flotilla container",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			chosen, err := ContainerChoice(cmd, cli.Environ())
			if err != nil {
				return cli.WithCode(cli.ExitUsage, err)
			}
			chosen.SetContext(cmd.Context())
			return chosen.RunE(chosen, nil)
		},
	}
}

// ContainerChoice returns the command to run, with its options set. A container that is configured as a broker must
// never become an unauthenticated development cluster.
func ContainerChoice(cmd *cobra.Command, env map[string]string) (*cobra.Command, error) {
	name := "dev"
	if cli.ConfigPath(cmd, env) != "" {
		name = "broker"
	}
	for variable := range env {
		if strings.HasPrefix(variable, cli.EnvPrefix+"BROKER_") && variable != EnvDataDir {
			name = "broker"
		}
	}
	for key, value := range map[string]string{
		"dev.listen-host": "0.0.0.0", "dev.advertise-host": "localhost",
		"dev.dir": filepath.Join(env[EnvDataDir], "flotilla-dev"),
	} {
		env[cli.EnvName(key)] = cmp.Or(env[cli.EnvName(key)], value)
	}
	chosen, _, err := cmd.Root().Find([]string{name})
	if err != nil {
		return nil, err
	}
	if err := chosen.ParseFlags(nil); err != nil { // adds the global flags
		return nil, err
	}
	return chosen, cli.ApplySettings(chosen, env)
}
