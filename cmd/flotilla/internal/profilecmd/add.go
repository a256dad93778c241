package profilecmd

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

type addOptions struct{ passwordStdin, replace, use bool }

func addCommand(a *cli.App) *cobra.Command {
	var o addOptions
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Add a profile",
		Long: `Save --brokers, --tls-dir, --user, --password-file, --token-file and --plaintext-login under a name.
Only the command line counts, not the environment or a configuration file. Paths are stored as
absolute paths. The command does not contact the cluster.`,
		Example: `  flotilla profile add local --brokers 127.0.0.1:7070 --use
  flotilla profile add prod --brokers prod-1:7070 --tls-dir certs --user ada --password-stdin < password.txt`,
		Args: cli.ExactArgs("NAME"),
	}
	fs := cmd.Flags()
	fs.BoolVar(&o.passwordStdin, "password-stdin", false,
		"store the first line of standard input as the password, in a file that only you can read")
	fs.BoolVar(&o.replace, "replace", false, "replace an existing profile of that name")
	fs.BoolVar(&o.use, "use", false, "also make it the current profile")
	cli.CLIOnly(cmd, "password-stdin", "replace", "use")
	cmd.RunE = withStore(func(store cli.ProfileStore, args []string) error {
		return add(cmd.Context(), a, store, args[0], o)
	})
	return cmd
}

func add(ctx context.Context, a *cli.App, store cli.ProfileStore, name string, o addOptions) error {
	if err := cli.CheckProfileName(name); err != nil {
		return err
	}
	p, err := typedProfile(a, o.passwordStdin)
	if err != nil {
		return err
	}
	verb := "added"
	if o.replace && store.Require(name) == nil {
		verb = "replaced"
		if _, err := store.Load(name); err != nil { // the file may hold somebody's unfinished edits
			return err
		}
	}
	var password string
	if o.passwordStdin {
		p.PasswordFile = store.PasswordPath(name)
		if password, err = cli.FirstLine(ctx, a.Stdin); errors.Is(err, context.Canceled) {
			return err
		} else if err != nil {
			return cli.UsageErrorf("the password on standard input: %w", err)
		}
	}
	if err := store.Save(name, p, password, o.replace); err != nil {
		return err
	}
	if o.use {
		if err := store.SetCurrent(name); err != nil {
			return err
		}
	}
	current, _ := store.Current() // only for the output
	view := profileJSON{Name: name, Current: name == current, File: store.Path(name), Profile: p}
	return a.Emit(view, func(w io.Writer) {
		cli.Printf(w, "%s profile %s for %s\n", verb, name, strings.Join(p.Brokers, ","))
		if view.Current {
			cli.Printf(w, "it is the current profile\n")
			warnIfOverridden(w, a, name)
		}
	})
}

// typedProfile has the connection flags of the command line. Those in the environment may belong to another cluster.
func typedProfile(a *cli.App, passwordStdin bool) (p cli.Profile, err error) {
	typed := func(flag, value string) string {
		if a.Typed(flag) {
			return value
		}
		return ""
	}
	p = cli.Profile{
		Brokers: a.Brokers, TLSDir: typed("tls-dir", a.TLSDir), User: typed("user", a.User),
		PasswordFile: typed("password-file", a.PasswordFile), TokenFile: typed("token-file", a.TokenFile),
		PlaintextLogin: a.Typed("plaintext-login") && a.PlaintextLogin,
	}
	switch hasPassword := passwordStdin || p.PasswordFile != ""; {
	case !a.Typed("brokers"):
		return p, cli.UsageErrorf("a profile needs --brokers")
	case passwordStdin && p.PasswordFile != "":
		return p, cli.UsageErrorf("--password-file and --password-stdin are mutually exclusive")
	case hasPassword != (p.User != ""):
		return p, cli.UsageErrorf("give --user together with --password-file or --password-stdin")
	}
	for flag, path := range p.Paths() {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(*path); err != nil {
			return p, err
		}
		if _, err := os.Stat(*path); err != nil {
			return p, cli.WrapOption("--"+flag, err)
		}
	}
	err = p.Validate()
	return p, cli.WrapOption("the profile", err)
}
