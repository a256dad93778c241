package profilecmd

import (
	"cmp"
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

const profileLong = `A profile names a cluster's brokers, TLS directory and login. Commands use the profile
in --profile, else the one in FLOTILLA_PROFILE, else the current one. Flags, variables and the
configuration file take precedence over a profile's values.

If --brokers, FLOTILLA_BROKERS or the configuration file names brokers, the current profile is not
used at all. To use a profile's credentials with other brokers, put both --profile and --brokers on
the command line. 'flotilla broker' and 'flotilla dev' ignore profiles.`

func ProfileCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:   "profile",
		Short: "Manage named profiles for several clusters",
		Long:  profileLong,
		Example: `  flotilla profile add prod --brokers prod-1:7070,prod-2:7070 --tls-dir certs/admin
  flotilla topic list --profile prod
  flotilla profile use prod`,
	}, addCommand(a), useCommand(a), listCommand(a), showCommand(a), deleteCommand(a))
}

// profileJSON holds the paths of secrets, and never a secret. Problem is set if the profile cannot be read.
type profileJSON struct {
	Name    string `json:"name"`
	Current bool   `json:"current"`
	File    string `json:"file"`
	cli.Profile
	Problem string `json:"problem,omitempty"`
}

// withStore makes the RunE of a command that works on the folder of profiles.
func withStore(run func(cli.ProfileStore, []string) error) func(*cobra.Command, []string) error {
	return func(_ *cobra.Command, args []string) error {
		store, err := cli.OpenProfiles()
		if err != nil {
			return err
		}
		return run(store, args)
	}
}

func completeOneName(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return cli.CompleteProfile(cmd, args, prefix)
}

func optionalName(_ *cobra.Command, args []string) error {
	if len(args) > 1 {
		return cli.UsageErrorf("give at most one profile")
	}
	if len(args) == 1 {
		return cli.CheckProfileName(args[0])
	}
	return nil
}

func useCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "use [NAME]",
		Short:             "Make a profile the current one, in all shells",
		Example:           "  flotilla profile use prod\n  flotilla profile use --none",
		Args:              optionalName,
		ValidArgsFunction: completeOneName,
	}
	none := cmd.Flags().Bool("none", false, "have no current profile")
	cli.CLIOnly(cmd, "none")
	cmd.RunE = withStore(func(store cli.ProfileStore, args []string) error {
		name := cmp.Or(args...)
		if *none != (name == "") {
			return cli.UsageErrorf("give either a profile or --none")
		}
		if name != "" {
			if _, err := store.Load(name); err != nil {
				return err
			}
		}
		before, unreadable := store.Current()
		if err := store.SetCurrent(name); err != nil {
			return err
		}
		return a.Emit(map[string]string{"current": name}, func(w io.Writer) {
			if before == name && unreadable == nil {
				cli.Printf(w, "nothing changed: the current profile is %s\n", cmp.Or(name, "none"))
			} else {
				cli.Printf(w, "current profile: %s -> %s\n", cmp.Or(before, "none"), cmp.Or(name, "none"))
			}
			warnIfOverridden(w, a, name)
		})
	})
	return cmd
}

// warnIfOverridden tells a user whose next command would not go to the current profile.
func warnIfOverridden(w io.Writer, a *cli.App, current string) {
	env := cli.Environ()
	for _, variable := range []string{cli.EnvName("profile"), cli.EnvName("brokers")} {
		if value := env[variable]; value != "" && value != current {
			cli.Printf(w, "note: %s is set in this shell, and takes precedence\n", variable)
		}
	}
	if env[cli.EnvConfig] != "" && a.Config == "" {
		cli.Printf(w, "note: %s is set in this shell; brokers in that file take precedence\n", cli.EnvConfig)
	}
}

func listCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List profiles",
		Example: "  flotilla profile list",
		Args:    cli.NoArgs,
		RunE: withStore(func(store cli.ProfileStore, _ []string) error {
			names, err := store.Names()
			if err != nil {
				return err
			}
			current, unreadable := store.Current()
			views := []profileJSON{}
			for _, name := range names {
				p, err := store.Load(name)
				p.Brokers = cli.OrEmpty(p.Brokers)
				view := profileJSON{Name: name, Current: name == current, File: store.Path(name), Profile: p}
				if err != nil {
					view.Problem = err.Error()
				}
				views = append(views, view)
			}
			return errors.Join(a.Emit(views, func(w io.Writer) { writeProfiles(w, views) }), unreadable)
		}),
	}
}

func writeProfiles(w io.Writer, views []profileJSON) {
	if len(views) == 0 {
		cli.Printf(w, "no profiles: add one with 'flotilla profile add'\n")
		return
	}
	t := cli.NewTable("PROFILE", "CURRENT", "BROKERS", "USER")
	for _, v := range views {
		t.Row(v.Name, map[bool]string{true: "yes", false: "-"}[v.Current], cli.Dash(strings.Join(v.Brokers, ",")),
			cli.Dash(v.User))
	}
	t.Write(w)
	for _, v := range views {
		if v.Problem != "" {
			cli.Printf(w, "%s\n", v.Problem)
		}
	}
}

func showCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "describe [NAME]",
		Short:             "Show a profile, or the selected one, without its secrets",
		Example:           "  flotilla profile describe\n  flotilla profile describe prod -o json",
		Args:              optionalName,
		ValidArgsFunction: completeOneName,
		RunE: withStore(func(store cli.ProfileStore, args []string) error {
			a.Profile = cmp.Or(cmp.Or(args...), a.Profile)
			name, p, err := a.SelectedProfile()
			if err != nil {
				return err
			}
			if name == "" {
				return cli.WithCode(cli.ExitNotFound, errors.New("no profile is selected: see 'flotilla profile list'"))
			}
			current, _ := store.Current() // a named profile can be shown without it
			view := profileJSON{Name: name, Current: name == current, File: store.Path(name), Profile: p}
			t := cli.NewTable("Profile:", name)
			t.Row("File:", view.File)
			t.Row("Brokers:", strings.Join(p.Brokers, ","))
			t.Row("TLS directory:", cli.Dash(p.TLSDir))
			t.Row("User:", cli.Dash(p.User))
			t.Row("Password file:", cli.Dash(p.PasswordFile))
			t.Row("Token file:", cli.Dash(p.TokenFile))
			if p.PlaintextLogin {
				t.Row("Plaintext login:", "allowed")
			}
			return a.Emit(view, t.Write)
		}),
	}
}

func deleteCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "delete NAME",
		Short:             "Delete a profile, and the password that was stored with it",
		Example:           "  flotilla profile delete staging",
		Args:              cli.ExactArgs("NAME"),
		ValidArgsFunction: completeOneName,
		RunE: withStore(func(store cli.ProfileStore, args []string) error {
			current, _ := store.Current() // only for the message
			if err := store.Delete(args[0]); err != nil {
				return err
			}
			return a.Emit(map[string]string{"deleted": args[0]}, func(w io.Writer) {
				cli.Printf(w, "deleted profile %s\n", args[0])
				if current == args[0] {
					cli.Printf(w, "there is no current profile now\n")
				}
			})
		}),
	}
}
