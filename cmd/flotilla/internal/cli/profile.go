package cli

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	profileFlag = "profile"
	// annotationNoProfile marks a command that reads no profile. It also applies to the commands below it.
	annotationNoProfile = "flotilla_no_profile"
)

// WithoutProfile marks a command that is no client of a cluster. A broken profile does not stop it.
func WithoutProfile(cmd *cobra.Command) *cobra.Command {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[annotationNoProfile] = "true"
	return cmd
}

func usesProfile(cmd *cobra.Command) bool {
	for c := cmd; c != nil; c = c.Parent() {
		if c.Annotations[annotationNoProfile] != "" || c.Name() == "help" {
			return false
		}
	}
	return cmd.Runnable() && !cmd.HasSubCommands()
}

// RegisterProfileFlag adds --profile to a complete tree of commands, after ExtendDurations.
func (a *App) RegisterProfileFlag(root *cobra.Command) {
	root.PersistentFlags().StringVar(&a.Profile, profileFlag, "",
		"profile with the brokers and credentials of a cluster; empty: the current one (see 'flotilla profile')")
	_ = root.RegisterFlagCompletionFunc(profileFlag, CompleteProfile) // the flag exists
	var share func(cmd *cobra.Command)
	share = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			if f := sub.Flags().Lookup(profileFlag); f != nil {
				f.Value = nameOrDuration{Value: f.Value, global: root.PersistentFlags()}
			}
			share(sub)
		}
	}
	share(root)
}

// nameOrDuration is the --profile of 'cluster diagnose', which is the duration of a CPU profile and hides the global
// flag. It passes a profile's name on to the global flag.
type nameOrDuration struct {
	pflag.Value
	global *pflag.FlagSet
}

func (v nameOrDuration) Set(s string) error {
	if profileName.MatchString(s) {
		return v.global.Set(profileFlag, s)
	}
	return v.Value.Set(s)
}

// CompleteProfile offers the names of the profiles to a shell.
func CompleteProfile(_ *cobra.Command, _ []string, prefix string) (matches []string, _ cobra.ShellCompDirective) {
	store, err := OpenProfiles()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	names, _ := store.Names() // a completion has no place for errors
	for _, name := range names {
		if strings.HasPrefix(name, prefix) {
			matches = append(matches, name)
		}
	}
	return matches, cobra.ShellCompDirectiveNoFileComp
}

// noteCommandLine remembers which global flags were typed, before the environment and the file set others.
func (a *App) noteCommandLine(cmd *cobra.Command) {
	a.typed = map[string]bool{}
	cmd.Root().PersistentFlags().VisitAll(func(f *pflag.Flag) { a.typed[f.Name] = f.Changed })
}

// Typed reports whether a global flag was on the command line.
func (a *App) Typed(flag string) bool { return a.typed[flag] }

// applyProfile fills in the connection options that no flag, variable or configuration file has set. A profile's
// credentials go to other brokers than its own only if both --profile and --brokers are on the command line.
func (a *App) applyProfile(cmd *cobra.Command) error {
	if !usesProfile(cmd) {
		return nil
	}
	given := cmd.Root().PersistentFlags().Changed
	switch {
	case a.Typed(profileFlag) && a.Profile == "":
		return UsageErrorf("--profile is empty: give it a name, or leave it out")
	case a.Typed("brokers") && !a.Typed(profileFlag):
		return nil
	case given("brokers") && a.Profile == "":
		return nil
	case given("brokers") && !a.Typed("brokers"):
		return UsageErrorf("profile %s is selected, but %s or the configuration file also names brokers: "+
			"remove one of the two", a.Profile, EnvName("brokers"))
	}
	name, p, err := a.SelectedProfile()
	if err != nil || name == "" {
		return WithCode(ExitUsage, err)
	}
	// A login in the environment or the file may belong to the default brokers, so only a named profile receives it.
	for _, flag := range []string{"user", "password-file", "token-file"} {
		if a.Profile == "" && given(flag) && !a.Typed(flag) {
			return UsageErrorf("%s or the configuration file has a login that may not belong to the current profile: "+
				"pass --profile %s to use it there, or name its brokers", EnvName(flag), name)
		}
	}
	a.profileInUse = name
	if given("brokers") {
		a.profileInUse += " at " + strings.Join(a.Brokers, ",")
	} else {
		a.Brokers = p.Brokers
	}
	if !given("tls-dir") {
		a.TLSDir = p.TLSDir
	}
	if !given("plaintext-login") {
		a.PlaintextLogin = p.PlaintextLogin
	}
	otherLogin := given("user") && a.User != p.User || given("token-file")
	if !otherLogin {
		a.User, a.PasswordFile, a.TokenFile = p.User, cmp.Or(a.PasswordFile, p.PasswordFile), p.TokenFile
	}
	return nil
}

// SelectedProfile loads the profile that --profile names, or else the current one. The name is empty if there is none.
func (a *App) SelectedProfile() (name string, _ Profile, _ error) {
	store, err := OpenProfiles()
	if err != nil && a.Profile == "" {
		return "", Profile{}, nil // the user has no home directory
	}
	name = a.Profile
	if err == nil && name == "" {
		name, err = store.Current()
	}
	if err != nil || name == "" {
		return "", Profile{}, err
	}
	p, err := store.Load(name)
	return name, p, err
}
