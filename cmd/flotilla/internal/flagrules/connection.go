package flagrules

import (
	"slices"
	"strings"
)

// connectionFlags are the global flags that say how to reach a cluster.
var connectionFlags = []string{"brokers", "tls-dir", "user", "password-file", "token-file", "plaintext-login",
	"profile", "timeout"}

const noClient = "which is not a client of a cluster"

// readsStore is the rule of commands that ask the cluster only without --object-store.
var readsStore = warned(not(without("object-store")), "with --object-store: no cluster is asked", connectionFlags...)

// localCommands use only some of connectionFlags, or none. The first entry that begins a command's name applies.
var localCommands = []struct {
	name, reason string
	uses         []string
}{
	{"broker", noClient, []string{"tls-dir"}},
	{"dev", "which takes --port-base for its addresses and --secure for TLS and logins", nil},
	{"kafka-check", "which reads TLS and the login from --command-config", []string{"timeout"}},
	{"health", "whose check needs no login", []string{"brokers", "tls-dir", "profile", "timeout"}},
	{"object-store", noClient, []string{"timeout"}},
	{"kubernetes set-rack", noClient, []string{"timeout"}},
	{"profile add", "which does not save it",
		[]string{"brokers", "tls-dir", "user", "password-file", "token-file", "plaintext-login"}},
	{"profile describe", noClient, []string{"profile"}},
	{"profile", noClient, nil},
	{"container", noClient, nil},
	{"certs", noClient, nil},
	{"log", noClient, nil},
	{"secrets-key", noClient, nil},
	{"version", "which shows the version of this program", nil},
}

func warnOfConnectionFlags(c call) {
	for _, local := range localCommands {
		if !strings.HasPrefix(c.name()+" ", local.name+" ") {
			continue
		}
		for _, flag := range connectionFlags {
			if c.typed(flag) && !slices.Contains(local.uses, flag) {
				c.warn(flag, "on '"+c.cmd.CommandPath()+"', "+local.reason)
			}
		}
		return
	}
}
