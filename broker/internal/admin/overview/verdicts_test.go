package overview

import (
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const alertRules = "../../../../scripts/deploy/monitoring/alerts.yml"

var (
	trickle, plenty = every(step, 20), every(step, 1_000_000)
	hourly          = during(time.Hour, time.Minute, 1)

	steady       = application{arrive: trickle, finish: plenty, running: always}
	idle         = application{arrive: never, finish: never, running: always}
	hanging      = application{arrive: trickle, finish: plenty.then(never), running: always}
	repeating    = application{arrive: trickle, finish: plenty.then(never), running: always, repeatsCommits: true}
	hangingAtEnd = application{arrive: once(fault, 100), finish: never, running: always}
	crashed      = application{arrive: trickle, finish: plenty.then(never), running: always.then(never)}
	tooSlow      = application{arrive: trickle.then(every(step, 40)), finish: trickle, running: always}
	hourlyJob    = application{arrive: trickle, finish: during(time.Hour, time.Minute, 2000), running: hourly}
	rareCommits  = application{arrive: trickle, finish: every(12*time.Minute, 1_000_000), running: always}
	bursts       = application{arrive: during(time.Hour, 2*time.Minute, 100), finish: trickle, running: always}
	draining     = application{arrive: once(fault, 25_000), finish: trickle, running: always}
	longJobs     = application{arrive: once(0, 60), finish: every(4*time.Minute, 1), running: always}
	oneLongJob   = application{arrive: once(fault, 1), finish: once(fault+30*time.Minute, 1), running: always}
	retrying     = application{arrive: every(time.Minute, 1), finish: always.then(every(30*time.Minute, 30)),
		running: always, notReady: true}
	oneLetter = application{arrive: once(fault, 1), finish: never, running: never}
	letters   = application{arrive: count(never).then(every(30*time.Second, 1)), finish: never, running: never}
	handled   = application{arrive: trickle, finish: every(2*step, 100), running: always}
)

func table(lines ...string) []string {
	return append(lines, `table_commit_interval_seconds{topic="t"} 60x260`, `table_lag_records{topic="t"} 9x260`)
}

// verdicts has every finding about readers and disks, and every alert. A finding is a regular expression. Each verdict
// has a situation that must raise it, and the nearest healthy ones, which must raise nothing at all.
var verdicts = []struct {
	verdict string
	raising situation
	healthy []situation
}{
	{"act now: Group g is stuck", hanging.asGroup("a member hangs"), []situation{
		steady.asGroup("a member keeps up"), idle.asGroup("no records arrive"),
		rareCommits.asGroup("a sink commits every 12 minutes")}},
	{"act now: Group g is stuck", repeating.asGroup("a member hangs, and its client repeats the commits"), []situation{
		hanging.with(noCommits).asGroup("a member reads and never commits")}},
	{"notice: Group g is stuck", hangingAtEnd.asGroup("a member hangs, and no more records arrive"), []situation{
		draining.asGroup("a member drains one partition after the other"),
		longJobs.asGroup("each record takes 4 minutes")}},
	{"act now: Group g falls behind", tooSlow.asGroup("a member has half of the necessary speed"), []situation{
		bursts.asGroup("records arrive in bursts"),
		hanging.with(otherTopic).asGroup("the group has moved to another topic")}},
	{"notice: Group g has no members", crashed.asGroup("the members have crashed"), []situation{
		hourlyJob.asGroup("a group runs hourly")}},
	{"act now: The queue q is stuck", hanging.asQueue("the only worker hangs"), []situation{
		steady.asQueue("a worker keeps up"), idle.asQueue("no messages arrive"),
		retrying.asQueue("messages wait for their next attempt")}},
	{"notice: The queue q is stuck", hangingAtEnd.asQueue("the worker hangs, and no more messages arrive"), []situation{
		longJobs.asQueue("each job takes 4 minutes"), oneLongJob.asQueue("one job takes half an hour")}},
	{"notice: The queue q has acknowledged nothing", crashed.asQueue("the worker's lock has expired"), []situation{
		hourlyJob.asQueue("a worker runs hourly")}},
	{"notice: Dead-letter queue q holds", oneLetter.asDeadLetters("one dead letter arrives"), []situation{
		handled.asDeadLetters("workers take the dead letters")}},
	{"act now: Dead-letter queue q .* keeps growing", letters.asDeadLetters("dead letters keep arriving"), []situation{
		idle.asDeadLetters("no dead letters arrive")}},
	{"act now: The disk of broker 0 is almost full", diskWith(4), []situation{diskWith(6)}},

	{"FlotillaGroupBehind", tooSlow.asGroup("a member has half of the necessary speed"), []situation{
		draining.asGroup("a group drains a backlog")}},
	{"FlotillaGroupBehind", crashed.asGroup("the members have crashed"), []situation{
		hourlyJob.asGroup("a group runs hourly")}},
	{"FlotillaGroupBehind", metrics("a group reads a week of history, and then crashes",
		"consumergroup_lag_seconds 0x159 604800-30240x20 0x19 0+60x60", "consumergroup_lag 0x159 1000-50x20 0x19 0+9x60"),
		[]situation{hourlyJob.asGroup("a group runs hourly")}},
	{"FlotillaBacklogOld", hangingAtEnd.asQueue("the worker hangs"), []situation{
		draining.asQueue("a worker drains a backlog")}},
	{"FlotillaBacklogGrowing", tooSlow.asQueue("a worker has half of the necessary speed"), []situation{
		hourlyJob.asQueue("a worker runs hourly"), bursts.asQueue("messages arrive in bursts")}},
	{"FlotillaBacklogGrowing", metrics("workers drain a million messages, and then crash",
		`reader_backlog_messages{kind="queue"} 0x159 1000000-50000x20 0x19 0+1000x60`,
		`reader_backlog_age_seconds{kind="queue"} 0x159 0+60x20 0x19 0+60x60`), []situation{
		hourlyJob.asQueue("a worker runs hourly")}},
	{"FlotillaDeadLetters", metrics("dead letters overflow a full queue",
		`reader_backlog_messages{kind="dead-letter-queue"} 0x139 1000x120`,
		`reader_backlog_age_seconds{kind="dead-letter-queue"} 0x139 100x120`), []situation{
		handled.asDeadLetters("workers take the dead letters")}},
	{"FlotillaDeadLetters", oneLetter.asDeadLetters("one dead letter arrives"), []situation{
		handled.asDeadLetters("workers take the dead letters")}},

	{"FlotillaPartitionsOffline", lasts("cluster_offline_partitions", 3), []situation{
		lasts("cluster_offline_partitions", 1)}},
	{"FlotillaNoController", metrics("no broker knows a controller", "controller_known 1x139 0x120"), []situation{
		metrics("one broker starts", "controller_known 1x260", `controller_known{broker="2"} 1x139 0x120`)}},
	{"FlotillaQuorumLost", lasts("cluster_lost_quorums", 7), []situation{lasts("cluster_lost_quorums", 4)}},
	{"FlotillaBrokerAway", lasts(`cluster_brokers{state="away"}`, 7), []situation{
		lasts(`cluster_brokers{state="away"}`, 4)}},
	{"FlotillaBrokerSick", metrics("a disk hangs", `cluster_fault_seconds{fault="hung_disk"} 0x139 45`), []situation{
		metrics("a disk pauses", `cluster_fault_seconds{fault="hung_disk"} 0x139 10`),
		metrics("an operator sets a broker aside", `cluster_fault_seconds{fault="manual"} 0+60x260`)}},
	{"FlotillaUnderReplicated", lasts("under_replicated_partitions", 12), []situation{
		lasts("under_replicated_partitions", 9)}},
	{"FlotillaDiskFilling", metrics("a disk is near its reserve", "disk_free_bytes 390x260", "disk_reserve_bytes 100x260"),
		[]situation{metrics("a disk has room", "disk_free_bytes 410x260", "disk_reserve_bytes 100x260")}},
	{"FlotillaDiskDamage", rises("damage_detected_total"), []situation{stays("damage_detected_total")}},
	{"FlotillaReplicasDiffer", rises("divergence_alarms_total"), []situation{stays("divergence_alarms_total")}},
	{"FlotillaCertificateExpiring", metrics("a renewal is due", "tls_certificate_expiry_timestamp_seconds 20000x260",
		"tls_certificate_renewal_due 1x260"), []situation{metrics("a short-lived certificate is renewed in time",
		"tls_certificate_expiry_timestamp_seconds 3600+60x260", "tls_certificate_renewal_due 0x260")}},
	{"FlotillaTLSFileRefused", lasts("tls_refused_files", 7), []situation{lasts("tls_refused_files", 1)}},
	{"FlotillaConnectionsRefused", rises("connections_refused_total"), []situation{stays("connections_refused_total")}},
	{"FlotillaPanicRecovered", rises("recovered_panics_total"), []situation{stays("recovered_panics_total")}},
	{"FlotillaTaskSuspended", lasts("suspended_tasks", 7), []situation{lasts("suspended_tasks", 4)}},
	{"FlotillaDiskSlow", syncsWithin(900), []situation{syncsWithin(995)}},
	{"FlotillaCheckLate", metrics("a scrub has not finished for a week",
		"scrub_pending_since_timestamp_seconds 1x260"), []situation{
		metrics("scrubbing is off", "scrub_pending_since_timestamp_seconds 0x260")}},
	{"FlotillaStoredStateFull", rises("stored_state_refusals_total"), []situation{stays("stored_state_refusals_total")}},
	{"FlotillaUploadBacklog", metrics("uploads are 5 GB behind", "tiered_backlog_bytes 5000000000x260"), []situation{
		metrics("segments wait for their upload", "tiered_backlog_bytes 1000000000x260", "object_store_failing 0x260")}},
	{"FlotillaObjectStoreFailing", lasts("object_store_failing", 32), []situation{lasts("object_store_failing", 10)}},
	{"FlotillaObjectStoreFenced", lasts("object_store_fenced", 4), []situation{lasts("object_store_fenced", 1)}},
	{"FlotillaBackupTooOld", metrics("hourly backups have stopped", "backup_last_timestamp_seconds 60x260",
		"backup_interval_seconds 3600x260"), []situation{
		metrics("a daily backup is some hours old", "backup_last_timestamp_seconds 60x260",
			"backup_interval_seconds 86400x260"),
		metrics("backups have no schedule", "backup_last_timestamp_seconds 60x260", "backup_interval_seconds 0x260")}},
	{"FlotillaMirrorLagging", metrics("a mirror falls behind", "mirror_lag_seconds 1x139 1+30x120"), []situation{
		metrics("a mirror's source restarts", "mirror_lag_seconds 1x139 60 120 90 1x120")}},
	{"FlotillaMirrorStopped", lasts("mirror_stopped_partitions", 3), []situation{lasts("mirror_stopped_partitions", 1)}},
	{"FlotillaMirrorSyncFailing", lasts("mirror_sync_failing", 7), []situation{lasts("mirror_sync_failing", 4)}},
	{"FlotillaTableStopped", lasts(`table_state{state="stopped"}`, 3), []situation{
		lasts(`table_state{state="retrying"}`, 10)}},
	{"FlotillaTableBehind", metrics("a table does not commit",
		table(`table_caught_up_timestamp_seconds{topic="t"} 0+60x139 8400x120`)...), []situation{
		metrics("a table commits", table(`table_caught_up_timestamp_seconds{topic="t"} 0+60x260`)...)}},
	{"FlotillaTableBacklogLarge", tableBacklog(300), []situation{tableBacklog(200)}},
	{"FlotillaTableErrorRows", rises("table_error_rows_total"), []situation{stays("table_error_rows_total")}},
	{"FlotillaTableMissedOffsets", rises("table_missed_offsets_total"), []situation{stays("table_missed_offsets_total")}},
	{"FlotillaTableUpsertUncertain", lasts("table_upsert_uncertain", 1), []situation{lasts("table_upsert_uncertain", 0)}},
	{"FlotillaMQTTBudgetFilling", metrics("a budget is nearly used", "mqtt_budget_used_ratio 0.85x260"), []situation{
		metrics("a budget has room", "mqtt_budget_used_ratio 0.75x260")}},
}

func syncsWithin(perMille int) situation {
	const buckets = "log_sync_duration_seconds_bucket"
	return metrics(fmt.Sprint(perMille, " of 1,000 syncs take under 0.5 s"),
		fmt.Sprintf(`%s{le="0.5"} 0+%dx260`, buckets, perMille), buckets+`{le="1"} 0+1000x260`,
		buckets+`{le="+Inf"} 0+1000x260`)
}

func tableBacklog(bytes int) situation {
	return metrics(fmt.Sprint("a table keeps ", bytes, " of 1,000 free bytes"),
		fmt.Sprintf("table_backlog_bytes %dx260", bytes), "table_caught_up_timestamp_seconds 0+60x260",
		"disk_free_bytes 1010x260", "disk_reserve_bytes 10x260")
}

func isAlert(verdict string) bool { return strings.HasPrefix(verdict, "Flotilla") }

func TestFindings(t *testing.T) {
	for _, v := range verdicts {
		if !isAlert(v.verdict) {
			raised := slices.Sorted(maps.Keys(v.raising.play().findings))
			if !slices.ContainsFunc(raised, regexp.MustCompile("^"+v.verdict).MatchString) {
				t.Errorf("%s: %q is missing from %.3q", v.raising.name, v.verdict, raised)
			}
		}
		for _, s := range v.healthy {
			if raised := slices.Sorted(maps.Keys(s.play().findings)); len(raised) > 0 {
				t.Errorf("%s: a false alarm: %s", s.name, raised[0])
			}
		}
	}
}

func TestEveryAlertHasVerdicts(t *testing.T) {
	rules, err := os.ReadFile(alertRules)
	if err != nil {
		t.Fatal(err)
	}
	tested := map[string]bool{}
	for _, v := range verdicts {
		tested[v.verdict] = len(v.healthy) > 0
	}
	for _, alert := range regexp.MustCompile(`- alert: (\w+)`).FindAllSubmatch(rules, -1) {
		if !tested[string(alert[1])] {
			t.Errorf("the table lacks %s", alert[1])
		}
	}
}

func TestAlerts(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skipf("%v: install Prometheus (Debian's package prometheus)", err)
	}
	rules, err := os.ReadFile(alertRules)
	if err != nil {
		t.Fatal(err)
	}
	// promtool takes seconds for each run of all rules, so the situations share one and differ in their job.
	var series, checks strings.Builder
	played := map[string]bool{}
	check := func(s situation, outer, selector, want string) {
		if !played[s.name] {
			writeSeries(&series, s)
		}
		played[s.name] = true
		query := fmt.Sprintf(`max_over_time(ALERTS{alertstate="firing",job=%q%s}[%.0fm])`, s.name, selector,
			(lasting - settled).Minutes())
		fmt.Fprintf(&checks, "      - {expr: %q, eval_time: %.0fm, exp_samples: %s}\n", fmt.Sprintf(outer, query),
			lasting.Minutes(), want)
	}
	for _, v := range verdicts {
		if isAlert(v.verdict) {
			check(v.raising, "max(%s)", fmt.Sprintf(",alertname=%q", v.verdict), "[{labels: '{}', value: 1}]")
		}
		for _, s := range v.healthy {
			check(s, "%s", "", "[]")
		}
	}
	dir := t.TempDir()
	for name, content := range map[string]string{
		"alerts.yml": strings.ReplaceAll(string(rules), "7 * 86400", "3600"), // an hour stands for the scrub's week
		"test.yml": "rule_files: [alerts.yml]\nevaluation_interval: 1m\ntests:\n  - interval: 1m\n    input_series:\n" +
			series.String() + "    promql_expr_test:\n" + checks.String(),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), promtool, "test", "rules", filepath.Join(dir, "test.yml"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func writeSeries(w io.Writer, s situation) {
	for metric, values := range s.play().series {
		name, labels, _ := strings.Cut(strings.TrimSuffix(metric, "}"), "{")
		metric = fmt.Sprintf("flotilla_%s{job=%q,%s}", name, s.name, labels)
		fmt.Fprintf(w, "      - {series: %q, values: %q}\n", metric, strings.TrimSpace(values))
	}
}
