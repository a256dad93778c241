package overview

import (
	"fmt"
	"io"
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
	rareCommits  = application{arrive: trickle, finish: every(4*time.Minute, 1_000_000), running: always}
	bursts       = application{arrive: during(time.Hour, 2*time.Minute, 100), finish: trickle, running: always}
	draining     = application{arrive: once(fault, 25_000), finish: trickle, running: always}
	longJobs     = application{arrive: once(0, 60), finish: every(4*time.Minute, 1), running: always}
	oneLongJob   = application{arrive: once(fault, 1), finish: once(fault+30*time.Minute, 1), running: always}
	retrying     = application{arrive: every(time.Minute, 1), finish: always.then(every(30*time.Minute, 30)),
		running: always, notReady: true}
	// batches arrive every 15 s, and are committed within 10 s.
	batches   = application{arrive: every(3*step, 100), finish: every(2*step, 1000), running: always}
	slowBatch = application{arrive: during(24*time.Hour, time.Minute, 10), finish: every(20*time.Minute, 1000),
		running: always}
	// inTurns reads one partition for 10 minutes, and afterTurn reads another one for the next 10.
	inTurns   = application{arrive: every(step, 1), finish: during(20*time.Minute, 10*time.Minute, 3), running: always}
	afterTurn = application{arrive: inTurns.arrive, running: always,
		finish: func(at time.Duration) int { return inTurns.finish(at + 10*time.Minute) }}
	scheduled = application{arrive: every(step, 1), finish: every(30*time.Minute, 1000), running: always, holdsAll: true}
	// slowStart runs hourly, and needs half a minute for its first acknowledgement.
	slowStart = application{arrive: trickle, running: hourly,
		finish: func(at time.Duration) int { return every(time.Hour, 1_000_000)(at + time.Hour - 30*time.Second) }}

	oneLetter = application{arrive: once(fault, 1), finish: never, running: never}
	letters   = application{arrive: count(never).then(every(30*time.Second, 1)), finish: never, running: never}
	handled   = application{arrive: trickle, finish: every(2*step, 100), running: always}
)

var (
	hungMember      = group("one of two members hangs", []application{batches, batches}, []application{hanging, idle})
	repeatingMember = group("one of two members hangs, and its client repeats the commits", []application{batches},
		[]application{repeating, {arrive: never, finish: never, repeatsCommits: true}})
	hungPartition      = group("one partition of a working member hangs", []application{batches, hanging})
	stoppedBehindDelay = letters.asTarget("the worker behind a delay queue has stopped", false)
)

// innocent situations look like a fault for a while. They get a notice, but neither 'act now' nor an alert.
var innocent = []situation{
	hourlyJob.asGroup("a group runs hourly"), hourlyJob.asQueue("a worker runs hourly"),
	slowStart.asGroup("an hourly group starts slowly"), slowStart.asQueue("an hourly worker starts slowly"),
	longJobs.asGroup("each record takes 4 minutes"), longJobs.asQueue("each job takes 4 minutes"),
	rareCommits.asGroup("a sink commits every 4 minutes"),
	slowBatch.asGroup("a member needs 20 minutes for a batch"),
	slowBatch.asQueue("a worker needs 20 minutes for a batch"),
	group("a member reads one partition after the other", []application{inTurns, afterTurn}),
	scheduled.asQueue("workers hold tasks until they are due"),
}

// sinkWithRareCommits gets 'act now', because it exceeds readers.UrgentAfter. It must raise no alert.
var sinkWithRareCommits = application{arrive: trickle, finish: every(12*time.Minute, 1_000_000), running: always}.
	asGroup("a sink commits every 12 minutes")

// In these, the records need action, but the status lacks a fact for 'act now'.
var neverUrgent = []situation{
	hungPartition, stoppedBehindDelay, tooSlow.asGroup("a member is too slow"), crashed.asQueue("no worker runs"),
	hangingAtEnd.asGroup("a lag does not grow"), hangingAtEnd.asQueue("a backlog does not grow"),
	hanging.with(olderCoordinator).asGroup("the coordinator does not say whether the lag grows"),
}

func table(lines ...string) []string {
	return append(lines, `table_commit_interval_seconds{topic="t"} 60x260`, `table_lag_records{topic="t"} 9x260`)
}

// verdicts has every finding about readers and disks, and every alert. A finding is a regular expression. Each verdict
// has a situation that must raise it, and the nearest healthy ones, which must raise no alert and no finding.
var verdicts = []struct {
	verdict string
	raising situation
	healthy []situation
}{
	{"act now: Group g: worker-1 at h has committed nothing for 5 minutes, and the lag of its partitions has grown",
		hanging.asGroup("a member hangs"), []situation{
			steady.asGroup("a member keeps up"), idle.asGroup("no records arrive")}},
	{"act now: Group g: worker-2 at h has committed nothing for", hungMember, []situation{
		group("two members work on batches", []application{batches}, []application{batches})}},
	{"act now: Group g: worker-2 at h has committed nothing for", repeatingMember, []situation{
		hanging.with(noCommits).asGroup("a member reads and never commits")}},
	{"notice: Group g: worker-1 at h has committed nothing in t/1 for 1 minute, and the lag there has grown to",
		hungPartition, []situation{
			group("one of a member's partitions is idle", []application{steady, idle})}},
	{"notice: Group g: worker-1 at h has committed nothing for 1 minute, and the lag of its partitions .* 100",
		hangingAtEnd.asGroup("a member hangs, and no more records arrive"), []situation{
			draining.asGroup("a member drains a backlog")}},
	{"notice: Group g: .* Records also wait for 1 other member",
		group("both members hang", []application{hanging}, []application{hanging}), nil},
	{"notice: Group g falls behind", tooSlow.asGroup("a member has half of the necessary speed"), []situation{
		bursts.asGroup("records arrive in bursts"),
		hanging.with(otherTopic).asGroup("the group has moved to another topic")}},
	{"notice: Group g has no members", crashed.asGroup("the members have crashed"), nil},
	{"act now: The queue q has acknowledged nothing for 5 minutes. Its workers last held 1 message. .* keep arriving",
		hanging.asQueue("the only worker hangs"), []situation{
			steady.asQueue("a worker keeps up"), idle.asQueue("no messages arrive"),
			retrying.asQueue("messages wait for their next attempt")}},
	{"notice: The queue q has acknowledged nothing for 1 minute. Its workers hold 1 message, and its backlog is 100",
		hangingAtEnd.asQueue("the worker hangs, and no more messages arrive"), []situation{
			oneLongJob.asQueue("one job takes half an hour")}},
	{"notice: The queue q has acknowledged nothing for 1 minute, and its backlog has grown",
		crashed.asQueue("the worker's lock has expired"), nil},
	{"notice: The queue q holds .* no worker takes any", stoppedBehindDelay, nil},
	{"notice: Dead-letter queue q holds", oneLetter.asDeadLetters("one dead letter arrives"), []situation{
		handled.asDeadLetters("workers take the dead letters")}},
	{"act now: Dead-letter queue q .* keeps growing", letters.asDeadLetters("dead letters keep arriving"), []situation{
		idle.asDeadLetters("no dead letters arrive")}},
	{"act now: The disk of broker 0 is almost full", diskWith(4), []situation{diskWith(6)}},

	{"FlotillaGroupBehind", tooSlow.asGroup("a member has half of the necessary speed"), []situation{
		draining.asGroup("a group drains a backlog")}},
	{"FlotillaGroupBehind", crashed.asGroup("the members have crashed"), []situation{
		idle.asGroup("no records arrive")}},
	{"FlotillaGroupBehind", hungMember, []situation{steady.asGroup("a member keeps up")}},
	{"FlotillaGroupBehind", hungPartition, []situation{steady.asGroup("a member keeps up")}},
	{"FlotillaGroupBehind", metrics("a group reads a week of history, and then crashes",
		"consumergroup_lag_seconds 0x159 604800-30240x20 0x19 0+60x60", "consumergroup_lag 0x159 1000-50x20 0x19 0+9x60"),
		[]situation{steady.asGroup("a member keeps up")}},
	{"FlotillaBacklogOld", hangingAtEnd.asQueue("the worker hangs"), []situation{
		draining.asQueue("a worker drains a backlog")}},
	{"FlotillaBacklogGrowing", tooSlow.asQueue("a worker has half of the necessary speed"), []situation{
		bursts.asQueue("messages arrive in bursts")}},
	{"FlotillaBacklogGrowing", metrics("workers drain a million messages, and then crash",
		`reader_backlog_messages{kind="queue"} 0x159 1000000-50000x20 0x19 0+1000x60`,
		`reader_backlog_age_seconds{kind="queue"} 0x159 0+60x20 0x19 0+60x60`), []situation{
		steady.asQueue("a worker keeps up")}},
	{"FlotillaBacklogOld", stoppedBehindDelay, []situation{steady.asQueue("a worker keeps up")}},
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

// findingsOf also checks the words of each notice.
func findingsOf(t *testing.T, s situation) []finding {
	found := s.play().findings
	for _, f := range found {
		text := f.What + f.Next
		advises := strings.Contains(text, "restart") || strings.Contains(text, "redrive")
		if strings.Contains(text, "stuck") || advises && !f.Urgent {
			t.Fatalf("%s: %s %s", s.name, f, f.Next)
		}
	}
	return found
}

func TestFindings(t *testing.T) {
	for _, v := range verdicts {
		if !isAlert(v.verdict) {
			raised, want := findingsOf(t, v.raising), regexp.MustCompile("^"+v.verdict)
			if !slices.ContainsFunc(raised, func(f finding) bool { return want.MatchString(f.String()) }) {
				t.Errorf("%s: %q is missing from %s", v.raising.name, v.verdict, raised[:min(len(raised), 1)])
			}
		}
		for _, s := range v.healthy {
			if raised := s.play().findings; len(raised) > 0 {
				t.Errorf("%s: a false alarm: %s", s.name, raised[0])
			}
		}
	}
}

func isUrgent(f finding) bool { return f.Urgent }

func TestOnlyNotices(t *testing.T) {
	for _, s := range slices.Concat(innocent, neverUrgent) {
		raised := findingsOf(t, s)
		if len(raised) == 0 {
			t.Errorf("%s: there is no notice", s.name)
		}
		if i := slices.IndexFunc(raised, isUrgent); i >= 0 {
			t.Errorf("%s: after %v: %s", s.name, raised[i].at, raised[i])
		}
	}
}

// Neither the traffic beside a fault nor the pauses before it may delay its finding, or end it.
func TestFindingsComeOnTimeAndStay(t *testing.T) {
	paused := application{arrive: trickle, finish: every(4*time.Minute, 1_000_000).then(never), running: always}
	const lastCommit = fault - 4*time.Minute
	for _, c := range []struct {
		situation
		since  time.Duration
		urgent bool
	}{
		{hungMember, fault, true}, {repeatingMember, fault, true}, {hungPartition, fault, false},
		{hanging.with(olderCoordinator).asGroup("the coordinator runs 0.8.0"), fault, false},
		{hanging.asQueue("a worker hangs"), fault, true},
		{paused.asGroup("a member hangs after long pauses"), lastCommit, true},
		{paused.asQueue("a worker hangs after long pauses"), lastCommit, true},
	} {
		byTime := map[time.Duration]finding{}
		for _, f := range c.play().findings {
			byTime[f.at] = f
		}
		for waited := 2 * step; c.since+waited <= lasting; waited += step {
			f, found := byTime[c.since+waited]
			early, late := waited < 70*time.Second, waited >= 80*time.Second
			soon, due := waited < 295*time.Second || !c.urgent, waited >= 305*time.Second && c.urgent
			if found && early || !found && late || f.Urgent && soon || !f.Urgent && due {
				t.Errorf("%s: after %v: %s", c.name, waited, f)
				break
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
	for _, s := range append(innocent, sinkWithRareCommits) {
		check(s, "%s", "", "[]")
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
