package kafka

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// explanations are the kept differences that the generator cannot avoid. One applies to a step with one of its verbs,
// if Flotilla's answer is Kafka's with one text replaced by another.
var explanations = []struct{ id, verbs, kafka, flotilla string }{
	{"unknown-group", "commit txn-commit", "GROUP_ID_NOT_FOUND", "ILLEGAL_GENERATION"},
	{"unknown-group", "beat", "GROUP_ID_NOT_FOUND", "UNKNOWN_MEMBER_ID"},
	{"several-faults", "produce", "UNKNOWN_TOPIC_OR_PARTITION", "UNSUPPORTED_COMPRESSION_TYPE"},
	{"several-faults", "scram", "RESOURCE_NOT_FOUND", "DUPLICATE_RESOURCE"},
	{"several-faults", "alter replace", "TOPIC_AUTHORIZATION_FAILED", "UNKNOWN_TOPIC_OR_PARTITION"},
}

func explain(d harness.Difference) string {
	want, got := strings.Join(d.Want, "\n"), strings.Join(d.Got, "\n")
	for _, e := range explanations {
		if slices.Contains(strings.Fields(e.verbs), d.Step().Verb) && strings.ReplaceAll(want, e.kafka, e.flotilla) == got {
			return e.id
		}
	}
	step := d.Step()
	refused := func(code string) bool { return strings.Contains(want, code) && !strings.Contains(got, code) }
	deniedOnlyHere := strings.Count(got, deniedTopic) > strings.Count(want, deniedTopic)
	switch {
	case step.Verb == "beat" && step.Option("instance") != "" && refused("UNRELEASED_INSTANCE_ID"):
		return "static-rejoin" // in generated scenarios, each instance ID belongs to one member
	case step.Verb == "beat" && got == want+"\nthe epoch has risen" && resubscribes(d.Steps):
		return "subscription-epoch"
	case strings.HasSuffix(step.Verb, "commit") && strings.Contains(got, deniedTopic) &&
		anyDenial.ReplaceAllString(want, "") == anyDenial.ReplaceAllString(got, ""):
		return "several-faults"
	case step.Verb == "committed" && strings.Contains(want, deniedGroup) && strings.Contains(got, deniedGroup) &&
		!strings.Contains(want, "Topics") && !strings.Contains(strings.ReplaceAll(got, "Offset=-1", ""), "Offset="):
		return "denied-offsets"
	case step.Verb == "epoch-end" && deniedOnlyHere && hasACL(d.Steps, "allow", "cluster", "cluster-action", "all"):
		return "cluster-action"
	case deniedOnlyHere && hasACL(d.Steps, "deny", "topic", "describe", "describe-configs"):
		return "denied-describe"
	case step.Verb == "committed" && refused("UNSTABLE_OFFSET_COMMIT") && supersedes(d.Steps):
		return "superseded-offset"
	case step.Verb == "fetch" && listsLaterAborts(want, got):
		return "later-aborts"
	case step.Verb == "describe-streams" &&
		partitionCount.ReplaceAllString(want, "") == partitionCount.ReplaceAllString(got, "") && len(want) < len(got):
		return "streams-topology"
	case step.Verb == "streams-beat" && step.Bool("endpoint") && want == "ErrorCode=UNKNOWN_SERVER_ERROR" &&
		slices.Contains(d.Got, "status 2"): // INCORRECTLY_PARTITIONED_TOPICS
		return "streams-endpoint"
	case step.Verb == "join" && step.Option("instance") != "" && step.Int("Version", 9) < 9 &&
		leaderID.ReplaceAllString(want, "") == got:
		return "static-leader"
	case step.Verb == "leave" && strings.HasSuffix(want, " waits") && strings.HasSuffix(got, "=UNKNOWN_MEMBER_ID"):
		return "leave-while-syncing"
	case slices.ContainsFunc(d.Steps[:len(d.Steps)-1], resumesFenced):
		return "fenced-resume"
	}
	return ""
}

const deniedTopic, deniedGroup = "TOPIC_AUTHORIZATION_FAILED", "GROUP_AUTHORIZATION_FAILED"

// hasACL reports whether a step allows or denies one of the operations on a type of resource.
func hasACL(steps []harness.Step, verb, resource string, operations ...string) bool {
	return slices.ContainsFunc(steps, func(step harness.Step) bool {
		return step.Verb == verb && step.Arg(2) == resource && slices.Contains(operations, step.Arg(1))
	})
}

// resubscribes reports whether the last heartbeat names other topics than the member's last one that named any.
func resubscribes(steps []harness.Step) bool {
	last := steps[len(steps)-1]
	for _, step := range slices.Backward(steps[:len(steps)-1]) {
		if step.Verb == "beat" && step.Arg(0) == last.Arg(0) && step.Arg(1) == last.Arg(1) && step.Arg(2) != "" {
			return last.Arg(2) != "" && !slices.Equal(step.Args(), last.Args())
		}
	}
	return false
}

func resumesFenced(step harness.Step) bool {
	return step.Verb == "init" && step.Bool("resume") && strings.Contains(strings.Join(step.Real, " "), "PRODUCER_FENCED")
}

// supersedes reports whether another client's commit follows a transactional one for the same partition.
func supersedes(steps []harness.Step) bool {
	pending := map[string]string{} // the producer for each partition
	return slices.ContainsFunc(steps, func(step harness.Step) bool {
		args := step.Args()
		if len(args) == 0 {
			return false
		}
		partition, _, _ := strings.Cut(args[len(args)-1], "@")
		if step.Verb == "txn-commit" {
			pending[partition] = cmp.Or(pending[partition], args[0])
			return pending[partition] != args[0]
		}
		return step.Verb == "commit" && pending[partition] != ""
	})
}

var (
	anyDenial      = regexp.MustCompile(`\w+_AUTHORIZATION_FAILED`)
	leaderID       = regexp.MustCompile(` LeaderID=\w+`)
	partitionCount = regexp.MustCompile(` NumPartitions=\d+`)
	abortedList    = regexp.MustCompile(` AbortedTransactions:?(\s*\{[^}]*\})+`)
	abortedEntry   = regexp.MustCompile(`\{ProducerID=\w+(?: FirstOffset=(\d+))?\}`)
	recordOffset   = regexp.MustCompile(` (\d+):(?:marker-|(?:null|k|l|""):)`)
)

// listsLaterAborts reports whether two answers to a fetch from one partition differ only in the aborted transactions
// that Kafka lists behind the last record.
func listsLaterAborts(want, got string) bool {
	last := int64(-1)
	for _, offset := range recordOffset.FindAllStringSubmatch(want, -1) {
		last = number[int64](offset[1])
	}
	if abortedList.ReplaceAllString(want, "") != abortedList.ReplaceAllString(got, "") {
		return false
	}
	var earlier []string
	for _, entry := range abortedEntry.FindAllStringSubmatch(want, -1) {
		if number[int64](cmp.Or(entry[1], "0")) <= last {
			earlier = append(earlier, entry[0])
		}
	}
	return slices.Equal(earlier, abortedEntry.FindAllString(got, -1))
}
