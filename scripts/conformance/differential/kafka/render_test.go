package kafka

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// render returns the fields of a response that do not have their default values. It sorts lists of structures, because
// Kafka's order is that of hash tables.
func (s *session) render(resp kmsg.Response) []string {
	text := cmp.Or(s.fields(reflect.ValueOf(resp).Elem()), "ok")
	return strings.Split(strings.ReplaceAll(text, s.prefix, ""), "\n")
}

func (s *session) fields(v reflect.Value) string {
	defaults := reflect.New(v.Type())
	defaults.MethodByName("Default").Call(nil)
	var words []string
	for i := range v.NumField() {
		name, field := v.Type().Field(i).Name, v.Field(i)
		if text, special := s.special(v, name, field.Interface()); special {
			if text != "" {
				words = append(words, name+"="+text)
			}
		} else if !isDefault(field, defaults.Elem().Field(i)) {
			words = append(words, name+s.value(field))
		}
	}
	return strings.Join(words, " ")
}

func isDefault(v, standard reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Len() == 0 || reflect.DeepEqual(v.Interface(), standard.Interface())
}

func (s *session) value(v reflect.Value) string {
	switch v = reflect.Indirect(v); {
	case !v.IsValid():
		return "=null"
	case v.Kind() == reflect.Struct:
		return "{" + s.fields(v) + "}"
	case v.Kind() == reflect.String:
		return "=" + short(cmp.Or(s.aliases[v.String()], v.String()))
	case v.CanInt():
		return fmt.Sprint("=", v.Int())
	case v.Kind() != reflect.Slice:
		return fmt.Sprint("=", v)
	case v.Type().Elem().Kind() == reflect.Uint8:
		return "=" + short(string(v.Bytes()))
	}
	var elements []string
	for i := range v.Len() {
		elements = append(elements, s.value(v.Index(i)))
	}
	slices.Sort(elements)
	if v.Type().Elem().Kind() != reflect.Struct {
		return "=" + strings.ReplaceAll(strings.Join(elements, ",")[1:], ",=", ",")
	}
	if len(elements) == 1 {
		return elements[0]
	}
	return ":\n" + strings.Join(elements, "\n")
}

// short abbreviates a long text, and quotes an unusual one.
func short(text string) string {
	switch {
	case len(text) > 100:
		return fmt.Sprintf("(%d bytes)", len(text))
	case text == "" || strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' }):
		return fmt.Sprintf("%q", text)
	}
	return text
}

// special renders the fields whose values vary from run to run, or with the number of brokers. An empty text leaves the
// field out.
func (s *session) special(parent reflect.Value, name string, value any) (string, bool) {
	kind := parent.Type().Name()
	switch name {
	case "Version", "UnknownTags", "ErrorMessage", "AcknowledgeErrorMessage", "Host", "Port":
		return "", true
	case "ErrorCode", "AcknowledgeErrorCode", "ConfigErrorCode":
		if value == int16(0) {
			return "", true
		}
		return kerr.TypedErrorForCode(value.(int16)).Message, true
	case "TopicID":
		if value == [16]byte{} {
			return "", true
		}
		return cmp.Or(s.aliases[value], "other"), true
	case "ProducerID":
		return cmp.Or(s.aliases[value], fmt.Sprint(min(value.(int64), 1))), true
	case "LogAppendTime", "Timestamp", "LastTimestamp", "StartTimestamp":
		return s.timeText(value.(int64)), true
	case "RecordBatches":
		return strings.Join(s.batches(value.([]byte)), "\n"), true
	case "ProtocolMetadata", "MemberAssignment":
		return groupBytes(name, value.([]byte)), true
	case "Replicas", "ISR":
		return s.brokerCount(len(value.([]int32))), true
	case "ReplicationFactor":
		return s.brokerCount(int(value.(int16))), true
	case "CurrentLeader": // see the kept difference share-leader
		return "", !s.step.Bool("exact") && strings.HasPrefix(kind, "Share")
	case "ClusterID", "Documentation":
		return present(value.(*string) != nil), true
	case "Brokers":
		return s.brokerCount(reflect.ValueOf(value).Len()), true
	case "Leader", "LeaderID", "NodeID", "ControllerID", "CoordinatorEpoch":
		id, ok := value.(int32)
		return present(id >= 0), ok
	case "LeaderEpoch": // see the kept difference leader-epoch
		return present(value.(int32) >= 0), !strings.HasPrefix(kind, "OffsetFetch") && !s.step.Bool("exact")
	case "HeartbeatIntervalMillis": // see the kept difference heartbeat-interval
		return "", kind == "ConsumerGroupHeartbeatResponse" && !s.step.Bool("exact")
	case "MemberID":
		id, _ := value.(string)
		return "new", len(id) > 32 && s.aliases[id] == "" // that of a static member whose JoinGroup is waiting
	case "SessionID":
		return present(value.(int32) != 0), true
	case "MemberEpoch", "Epoch", "GroupEpoch", "AssignmentEpoch": // see the kept difference group-epoch
		return "positive", value.(int32) > 0 && !s.step.Bool("exact")
	}
	return "", false
}

func present(is bool) string {
	if is {
		return "yes"
	}
	return ""
}

func (s *session) brokerCount(n int) string {
	switch {
	case n <= 0:
		return ""
	case n == len(s.brokers):
		return "all"
	}
	return fmt.Sprint(n)
}

// origin is the time to which the timestamps in scenarios are relative: ten minutes before the run.
func (s *session) origin() int64 { return s.began.Add(-10 * time.Minute).UnixMilli() }

// timestamp parses "tN", which is N milliseconds after the origin, or a plain number.
func (s *session) timestamp(word string) int64 {
	if after, ok := strings.CutPrefix(word, "t"); ok {
		return s.origin() + number[int64](after)
	}
	return number[int64](word)
}

func (s *session) timeText(ms int64) string {
	switch {
	case ms == -1:
		return ""
	case ms < 1e9:
		return fmt.Sprint(ms)
	case ms >= s.began.UnixMilli() && ms <= time.Now().Add(time.Second).UnixMilli():
		return "now"
	}
	return fmt.Sprint("t", ms-s.origin())
}

// groupBytes decodes a subscription or an assignment of the protocol type "consumer".
func groupBytes(field string, data []byte) string {
	var subscription kmsg.ConsumerMemberMetadata
	var assignment kmsg.ConsumerMemberAssignment
	switch {
	case len(data) == 0:
		return ""
	case field == "ProtocolMetadata" && subscription.ReadFrom(data) == nil:
		return fmt.Sprint(subscription.Topics)
	case field == "MemberAssignment" && assignment.ReadFrom(data) == nil:
		var topics []string
		for _, t := range assignment.Topics {
			topics = append(topics, fmt.Sprint(t.Topic, slices.Sorted(slices.Values(t.Partitions))))
		}
		return fmt.Sprint(slices.Sorted(slices.Values(topics)))
	}
	return short(string(data))
}
