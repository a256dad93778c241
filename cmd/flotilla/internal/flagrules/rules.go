package flagrules

import (
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
)

// Commands returns the names of the commands that have rules, such as "queue receive".
func Commands() []string { return slices.Sorted(maps.Keys(rules)) }

// rules has the rules of each command, in the order in which they apply.
var rules = map[string][]rule{
	"consume": {
		formatOrOutput,
		countOrUntil,
		dropped(typed("group"), "partitions"),
		dropped(typed("partitions"), "group"),
		dropped(without("group"), "instance-id", "strategy"),
		refused(without("group"), "commit-interval", "without --group: only a group commits offsets"),
		refused(typedAs("decode", "false"), "readable", "with --decode=false"),
	},
	"get": {formatOrOutput, dropped(without("history"), "from-offset", "count")},
	"top": {refused(printsOnce, "every", "with -o json or without a terminal: one snapshot is printed")},

	"topic alter":      {setOrUnset},
	"cluster settings": {setOrUnset},

	"queue create": {
		shortFor("lock", "queue.lock.ms"),
		shortFor("max-deliveries", "queue.max.deliveries"),
		shortFor("dead-letter", "queue.dead.letter.topic"),
		refused(typedAs("dead-letter", "none"), "max-deliveries",
			"with --dead-letter none: messages are redelivered until they are accepted"),
		staysQueue,
	},
	"queue receive": {
		dropped(hasProgram, "count", "wait", "format"),
		dropped(not(hasProgram), "matching"),
		refused(not(hasProgram), "concurrency", "without a program: name one after --"),
		formatOrOutput,
	},
	"queue peek":      {formatOrOutput},
	"queue subscribe": {setOrUnset, shortFor("filter", "queue.filter"), dropped(without("as-queue"), "from")},
	"queue redrive":   {refused(typed("to"), "allow", "with --to: no message returns to its source")},

	"routing preview": {
		dropped(typed("exchange"), "topic", "mqtt-topic"),
		dropped(typed("topic"), "exchange", "mqtt-topic", "vhost", "headers"),
		dropped(typed("mqtt-topic"), "exchange", "topic", "vhost", "headers", "key"),
	},

	"mirror create": {refused(without("source-user"), "source-mechanism", "without --source-user")},
	"mirror promote": {
		dropped(without("switchover"), "reverse", "reverse-tls", "reverse-ca", "reverse-cert", "reverse-key",
			"reverse-server-name", "reverse-user", "reverse-password-file"),
		refused(without("reverse-user"), "reverse-mechanism", "without --reverse-user"),
	},

	"backup list":   {readsStore},
	"backup verify": {readsStore},

	"bench produce": {dropped(typed("records"), "duration")},
	"bench latency": {dropped(typed("records"), "duration")},

	"dev":    storageRules,
	"broker": slices.Concat(storageRules, brokerRules),
}

var storageRules = []rule{
	warnedWithout("backup-every", "backup-retention"),
	warned(not(is("iceberg-catalog-auth", "oauth2")), "without --iceberg-catalog-auth oauth2", "iceberg-catalog-scope"),
	warned(not(is("iceberg-catalog-auth", "sigv4")), "without --iceberg-catalog-auth sigv4",
		"iceberg-catalog-region", "iceberg-catalog-service"),
}

var brokerRules = []rule{
	warnedWithout("tls-dir", "tls-mode", "tls-names"),
	warned(not(is("tls-mode", "require")), "until --tls-mode require: clients without TLS need no login",
		"plaintext-listeners"),
	warnedWithout("audit-log", "audit-log-bytes"),
	warned(hasNoCollector, "without --traces", "traces-ratio"),
	warnedWithout("object-store", "no-versioning-warning"),
	warnedWithout("kafka-addr", "advertise-kafka-addr"),
	warnedWithout("sqs-addr", "sqs-disks-encrypted", "sqs-public-url", "sqs-http-proxies"),
	warnedWithout("metrics-addr", "console", "pprof"),
	warnedWithout("rabbitmq-http-addr", "rabbitmq-http-hosts"),
	warnedWithout("registry-addr", "registry-hosts"),
	warnedWithout("http-addr", "http-hosts", "http-cors-origins"),
	warnedWithout("mqtt-addr", "mqtt-max-connections", "mqtt-origins"),
	warnedWithout("stomp-addr", "stomp-origins"),
	warnedWithout("pulsar-addr", "advertise-pulsar-addr", "pulsar-max-message-bytes"),
	warnedWithout("pulsar-http-addr", "pulsar-http-hosts"),
	warnedWithout("iceberg-addr", "iceberg-hosts"),
}

func hasProgram(c call) bool { return len(c.args) > 1 }

func hasNoCollector(c call) bool {
	return !c.has("traces") && os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") == "" &&
		os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") == ""
}

func printsOnce(c call) bool { return c.app.Output != cli.OutputText || !cli.IsTerminal(c.app.Stdout) }

// formatOrOutput lets the one of --format and --output that was typed take precedence. If neither was, that is
// --format, because it belongs to this command alone.
func formatOrOutput(c call) error {
	switch {
	case !c.has("format") || c.app.Output == cli.OutputText:
		return nil
	case c.typed("output"):
		return c.drop("format")
	}
	return c.drop("output")
}

// countOrUntil lets the one of --count and --until count:N that was typed take precedence.
func countOrUntil(c call) error {
	switch keyword, _, _ := recordcmd.CutKeyword(c.value("until")); {
	case keyword != "count":
		return nil
	case c.typed("count"):
		return c.drop("until")
	}
	return c.drop("count")
}

// typedSetting returns the value that a --set on the command line gives a key.
func typedSetting(c call, key string) (value string, found bool) {
	for _, pair := range c.typedList("set") {
		if value, found := strings.CutPrefix(pair, key+"="); found {
			return value, true
		}
	}
	return "", false
}

// shortFor is the rule of a flag that stands for a setting.
func shortFor(flag, key string) rule {
	return func(c call) error {
		if _, found := typedSetting(c, key); !found {
			return nil
		}
		if Typed(c.cmd.Flags(), flag) {
			return cli.UsageErrorf("--%s and --set %s are the same setting: give one of them", flag, key)
		}
		return c.drop(flag)
	}
}

func setOrUnset(c call) error {
	for _, key := range c.typedList("unset") {
		if _, found := typedSetting(c, key); found {
			return cli.UsageErrorf("%s is in both --set and --unset: give one of them", key)
		}
	}
	return nil
}

func staysQueue(c call) error {
	if value, found := typedSetting(c, "queue"); found && !strings.EqualFold(value, "true") {
		return cli.UsageErrorf("--set queue=%s has no effect on a new queue: use 'flotilla topic create'", value)
	}
	return nil
}
