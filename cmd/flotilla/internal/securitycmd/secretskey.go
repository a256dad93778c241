package securitycmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

type secretsKeyReport struct {
	File  string `json:"file"`
	KeyID string `json:"keyId"`
}

// SecretsKeyCommand works on a local file, and contacts no broker.
func SecretsKeyCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:   "secrets-key",
		Short: "Generate and rotate the key that encrypts stored secrets",
		Long: `Generate and rotate the key that encrypts the credentials of mirrors and the signing keys of users
in the cluster's metadata and in backups. Give all brokers the same file as --secrets-key-file.`,
		Example: "  flotilla secrets-key generate secrets.key\n  flotilla secrets-key rotate secrets.key",
	}, generateSecretsKeyCommand(a), rotateSecretsKeyCommand(a))
}

func generateSecretsKeyCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "generate FILE",
		Short: "Create a key file",
		Long: `Create a file with one random key, readable only by its owner. An existing file is never replaced.
Keep a copy apart from the backups: a restore needs it to decrypt their secrets.`,
		Example: "  flotilla secrets-key generate secrets.key",
		Args:    cli.ExactArgs("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			id, err := secure.GenerateSecretsKey(args[0])
			if errors.Is(err, fs.ErrExist) {
				return fmt.Errorf("%s already exists: add a key to it with 'flotilla secrets-key rotate'", args[0])
			}
			if err != nil {
				return err
			}
			return a.Emit(secretsKeyReport{args[0], id}, func(w io.Writer) {
				cli.Printf(w, "wrote key %s to %s: give it to every broker as --secrets-key-file, and keep a copy\n", id, args[0])
			})
		},
	}
}

func rotateSecretsKeyCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "rotate FILE",
		Short: "Add a new key to a key file",
		Long: `Put a new key before the others in a key file. Brokers read the file again without a restart, and
encrypt all secrets under the new key once every broker has it first. Keep an old key while
'flotilla cluster status' names it, and as long as backups from its time may be restored.`,
		Example: "  flotilla secrets-key rotate secrets.key",
		Args:    cli.ExactArgs("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			id, err := secure.RotateSecretsKey(args[0])
			if err != nil {
				return err
			}
			return a.Emit(secretsKeyReport{args[0], id}, func(w io.Writer) {
				cli.Printf(w, "added key %s to %s: copy the file to every broker\n", id, args[0])
			})
		},
	}
}
