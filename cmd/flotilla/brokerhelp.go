package main

import (
	"fmt"
	"path"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagSubjects groups the broker's flags in its help and in the configuration reference. A flag belongs to the first
// subject that has a pattern for its name.
var flagSubjects = []struct{ title, patterns string }{
	{"A first cluster", "id data-dir join bootstrap-expect advertise-host tls-dir bootstrap-admin insecure"},
	{"Membership", "rack *peer-addr *gossip-addr"},
	{"Monitoring", "metrics-addr health-addr console pprof traces* log-*"},
	{"Client listeners", "*-addr *-hosts *-origins *-proxies kafka-* sqs-* mqtt-* pulsar-*"},
	{"Security", "tls-* plaintext-listeners token-* audit-* secrets-* super-users session-lifetime"},
	{"Topics, groups and transactions", "default-* auto-create-topics offsets-* min-session-timeout transaction*"},
	{"Memory and sizes", "memory-limit *-bytes no-adaptive-batching"},
	{"Disk and compaction", "disk-* scrub-* compact-*"},
	{"Replication and failover", "no-follower-reads replace-after auto-balance-leaders rebuild-* catch-up-* " +
		"compare-every *heartbeat append-timeout preferred-after hand-over fast-gossip shutdown-*"},
	{"Object store and backups", "object-store* no-versioning-warning backup-* restore-from"},
	{"Iceberg tables", "iceberg-*"},
}

// subjectOfFlag returns the title of a flag's subject, or "" if it has none.
func subjectOfFlag(name string) string {
	for _, subject := range flagSubjects {
		for pattern := range strings.FieldsSeq(subject.patterns) {
			if matches, _ := path.Match(pattern, name); matches {
				return subject.title
			}
		}
	}
	return ""
}

// helpColumns is the width at which the descriptions of the broker's flags are wrapped.
const helpColumns = 120

// writeBrokerUsage is the part of 'flotilla broker --help' that follows the description.
func writeBrokerUsage(cmd *cobra.Command) error {
	var text strings.Builder
	fmt.Fprintf(&text, "Usage:\n  %s\n\nExamples:\n%s\n", cmd.UseLine(), cmd.Example)
	for _, subject := range flagSubjects {
		var flags pflag.FlagSet
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if subjectOfFlag(f.Name) == subject.title {
				flags.AddFlag(f)
			}
		})
		fmt.Fprintf(&text, "\n%s:\n%s", subject.title, flags.FlagUsagesWrapped(helpColumns))
	}
	text.WriteString("\nA variable or the --config file can also set these flags: see 'flotilla help options'.\n")
	_, err := fmt.Fprint(cmd.OutOrStderr(), text.String())
	return err
}
