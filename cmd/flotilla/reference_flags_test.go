package main

import (
	"path"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagSubjects groups the broker's flags in the configuration reference. A flag belongs to the first subject that has a
// pattern for its name.
var flagSubjects = []struct{ title, patterns string }{
	{"Identity and membership", "id data-dir join bootstrap-expect rack advertise-host *peer-addr *gossip-addr"},
	{"Monitoring", "metrics-addr health-addr console pprof traces* log-*"},
	{"Client listeners", "*-addr *-hosts *-origins *-proxies kafka-* sqs-* mqtt-* pulsar-*"},
	{"Security", "insecure tls-* token-* audit-* secrets-* super-users bootstrap-admin session-lifetime"},
	{"Topics, groups and transactions", "default-* auto-create-topics offsets-* min-session-timeout transaction*"},
	{"Memory and sizes", "memory-limit *-bytes no-adaptive-batching"},
	{"Disk and compaction", "disk-* scrub-* compact-*"},
	{"Replication and failover", "no-follower-reads replace-after auto-balance-leaders rebuild-* catch-up-* " +
		"compare-every *heartbeat append-timeout preferred-after hand-over fast-gossip shutdown-timeout"},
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

// brokerFlags writes a section for each subject.
func (m *markdown) brokerFlags(t *testing.T, cmd *cobra.Command) {
	t.Helper()
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && subjectOfFlag(f.Name) == "" {
			t.Errorf("--%s has no subject: add it to flagSubjects", f.Name)
		}
	})
	for _, subject := range flagSubjects {
		m.block("### " + subject.title)
		m.flags(cmd, func(name string) bool { return subjectOfFlag(name) == subject.title })
	}
}
