package kafkacheck

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/txn"
)

// The kinds of findings of kafka-check, in the order in which they are shown.
const (
	findingMissing = "missing" // Flotilla does not have it
	findingDiffers = "differs" // it works, in another way
	findingByHand  = "by hand" // nothing carries it over
)

// kafkaFinding is one thing to know before moving from Kafka.
type kafkaFinding struct {
	Kind   string   `json:"kind"`
	Topics []string `json:"topics,omitempty"`
	What   string   `json:"what"`
	Do     string   `json:"do"`
}

// otherSettings are topic settings of Kafka that mean nothing here, and why nobody misses them. Any other one that
// Flotilla does not know is missing.
var otherSettings = map[string]string{
	"errors.deadletterqueue.group.enable":     "any topic can be a dead-letter topic",
	"follower.replication.throttled.replicas": "replica moves are always throttled",
	"leader.replication.throttled.replicas":   "replica moves are always throttled",
	"message.downconversion.enable":           "all records are in the newest format (v2)",
	"message.format.version":                  "all records are in the newest format (v2)",
	"remote.log.delete.on.disable":            "turning tiered storage off deletes nothing",
}

// replicasMax is how many replicas three brokers were tested with, each.
const replicasMax = 5000

// judgeKafka says what of a Kafka cluster will be different. The second result are the topic settings that a mirror has
// to leave out.
func judgeKafka(c *kafkaCluster) (findings []kafkaFinding, leaveOut []string) {
	j := &kafkaJudge{leaveOut: map[string]bool{}}
	replicas := 0
	for _, t := range c.Topics {
		replicas += 3 * t.Partitions
		j.topic(t)
	}
	if replicas > 3*replicasMax {
		j.add(
			findingDiffers,
			fmt.Sprintf("%d replicas, with three for each partition: a partition costs more than in Kafka", replicas),
			fmt.Sprintf("use one broker per %d replicas, or fewer partitions", replicasMax),
		)
	}
	j.brokers(c.Settings)
	j.groups(c.Groups)
	j.byHand(c)
	slices.SortStableFunc(j.findings, func(a, b kafkaFinding) int { return rankOf(a.Kind) - rankOf(b.Kind) })
	return j.findings, slices.Sorted(maps.Keys(j.leaveOut))
}

func rankOf(kind string) int {
	return slices.Index([]string{findingMissing, findingDiffers, findingByHand}, kind)
}

type kafkaJudge struct {
	findings []kafkaFinding
	leaveOut map[string]bool
}

// add takes a finding about one topic together with the same one about others.
func (j *kafkaJudge) add(kind, what, do string, topics ...string) {
	i := slices.IndexFunc(
		j.findings,
		func(f kafkaFinding) bool { return f.Kind == kind && f.What == what && len(f.Topics) > 0 },
	)
	if i >= 0 && len(topics) > 0 {
		j.findings[i].Topics = append(j.findings[i].Topics, topics...)
		return
	}
	j.findings = append(j.findings, kafkaFinding{Kind: kind, Topics: topics, What: what, Do: do})
}

func (j *kafkaJudge) topic(t kafkaTopic) {
	if t.Replicas == 2 {
		j.add(
			findingDiffers,
			"two replicas: the quorum is both, so one offline broker blocks producers",
			"use three replicas",
			t.Name,
		)
	}
	taken := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(t.Settings)) {
		value := t.Settings[key]
		if why, ok := otherSettings[key]; ok {
			j.leaveOut[key] = true
			j.add(findingDiffers, fmt.Sprintf("%s=%s: %s", key, value, why), "remove the setting", t.Name)
			continue
		}
		if metadata.TopicSettingDefault(key) == "" {
			j.leaveOut[key] = true
			j.add(findingMissing, fmt.Sprintf("%s=%s: there is no such setting", key, value), "remove the setting", t.Name)
			continue
		}
		if err := metadata.ValidateSettings(map[string]string{key: value}); err != nil {
			j.leaveOut[key] = true
			j.add(findingMissing, reasonOf(err), "change or remove the topic setting", t.Name)
			continue
		}
		if key == metadata.RemoteStorageEnable && value == "true" {
			j.add(findingDiffers, key+"=true: Kafka's remote segments are not reused",
				"start the brokers with --object-store before you mirror the topic", t.Name)
		}
		taken[key] = value
	}
	if err := metadata.CheckTogether(taken, max(t.Replicas, 3)); err != nil {
		j.add(findingMissing, reasonOf(err), "change one of the settings", t.Name)
	}
}

// reasonOf is the text of a refusal, without its code.
func reasonOf(err error) string {
	var refused *api.Error
	if errors.As(err, &refused) {
		return refused.Message
	}
	return err.Error()
}

// longer are settings of brokers in longer units than milliseconds, and the one that Flotilla has instead.
var longer = map[string]struct {
	key string
	ms  int64
}{
	"log.retention.hours": {"log.retention.ms", 3_600_000}, "log.retention.minutes": {"log.retention.ms", 60_000},
	"log.roll.hours": {"log.roll.ms", 3_600_000},
}

// brokers judges what the brokers' configuration says: defaults of new topics, and limits.
func (j *kafkaJudge) brokers(set map[string]string) {
	defaults := map[string]string{}
	for key, value := range set {
		if l, ok := longer[key]; ok {
			if n, err := strconv.ParseInt(value, 10, 64); err == nil && n > 0 && set[l.key] == "" {
				defaults[l.key] = strconv.FormatInt(n*l.ms, 10)
			}
			continue
		}
		defaults[key] = value
	}
	var carry []string
	for _, def := range metadata.BrokerSettings {
		value, ok := defaults[def.Key]
		if !ok || def.Topic == "" && def.Key != metadata.AutoCreateTopics && def.Key != metadata.DefaultPartitions ||
			def.Topic != "" && value == metadata.TopicSettingDefault(def.Topic) {
			continue
		}
		if err := metadata.ValidateBrokerSettings(map[string]string{def.Key: value}); err != nil {
			j.add(findingMissing, "brokers: "+reasonOf(err), "choose another default for new topics")
			continue
		}
		carry = append(carry, def.Key+"="+value)
	}
	if len(carry) > 0 {
		j.add(findingByHand, "defaults of new topics: "+strings.Join(carry, ", "),
			"kafka-configs.sh --alter --entity-type brokers --entity-default --add-config "+strings.Join(carry, ","))
	}
	if slices.Contains(strings.Split(set["sasl.enabled.mechanisms"], ","), "GSSAPI") {
		j.add(
			findingMissing,
			"clients may log in with Kerberos (GSSAPI)",
			"use certificates, passwords (SCRAM) or tokens (OAUTHBEARER)",
		)
	}
	j.durationFlag(set, "transaction.max.timeout.ms", "--transaction-max-timeout", txn.DefaultTimeoutMax)
	j.durationFlag(set, "transactional.id.expiration.ms", "--transactional-id-expiration", txn.DefaultRetention)
	j.durationFlag(set, "group.min.session.timeout.ms", "--min-session-timeout", group.DefaultSessionTimeoutMin)
	j.durationFlag(set, "offsets.retention.minutes", "--offsets-retention", group.DefaultOffsetsRetention)
}

// durationFlag names the flag for a setting of Kafka's brokers, unless the setting has its default.
func (j *kafkaJudge) durationFlag(set map[string]string, key, flag string, usual time.Duration) {
	unit := time.Millisecond
	if strings.HasSuffix(key, ".minutes") {
		unit = time.Minute
	}
	if n, err := strconv.ParseInt(set[key], 10, 32); err == nil && n != int64(usual/unit) {
		const century = 100 * 365 * 24 * time.Hour // more may not fit a Duration
		n = min(max(n, 1), int64(century/unit))    // the flags refuse 0
		j.add(findingByHand, "brokers: "+key+"="+set[key],
			fmt.Sprintf("start all brokers with %s %s", flag, time.Duration(n)*unit))
	}
}

func (j *kafkaJudge) groups(groups []kafkaGroup) {
	named := map[string][]string{}
	for _, g := range groups {
		named[strings.ToLower(g.kind)] = append(named[strings.ToLower(g.kind)], g.name)
	}
	if names := named["streams"]; len(names) > 0 {
		j.add(findingByHand, "the settings of streams groups (KIP-1071), such as the number of standbys: "+some(names),
			"copy them with kafka-configs.sh --entity-type groups")
	}
	if names := named["share"]; len(names) > 0 {
		j.add(findingByHand, "share group offsets, which are mirrored only from Kafka 4.1 or later: "+some(names),
			"check flotilla mirror status, and copy the settings of the groups with kafka-configs.sh")
	}
}

// byHand is what a mirror does not copy by default.
func (j *kafkaJudge) byHand(c *kafkaCluster) {
	for _, f := range []struct {
		n              int
		kind, what, do string
	}{
		{c.Tokens, findingMissing, "delegation tokens", "use tokens of an identity provider (OAUTHBEARER), or passwords"},
		{c.Users, findingByHand, "users with passwords (SCRAM), which cannot be exported",
			"flotilla user set NAME < password.txt"},
		{c.ACLs, findingByHand, "permissions (ACLs)",
			"flotilla mirror create --acls for those of topics and groups; flotilla acl add for the others"},
		{c.Quotas, findingByHand, "quotas", "kafka-configs.sh, or flotilla quota set"},
		{c.Transactions, findingByHand, "open transactions", "let producers finish their transactions before switching"},
	} {
		if f.n > 0 {
			j.add(f.kind, fmt.Sprintf("%s: %d", f.what, f.n), f.do)
		}
	}
}

// some names the first of many.
func some(names []string) string {
	const few = 5
	slices.Sort(names)
	if len(names) <= few {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ", "), len(names)-few)
}
