package sqs

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// number is an attribute of queues that is a whole number, and the topic's setting that has it.
type number struct {
	setting       string
	unit          int // of the setting, in units of the attribute: 1000 for milliseconds and seconds
	least, most   int
	standard      int // where nobody has set it
	of            func(q *api.QueueDescription) time.Duration
	notBelowMilli bool // the setting is at least 1 ms, where the attribute can be 0
}

// The attributes that can be set, but for RedrivePolicy.
const (
	delaySeconds      = "DelaySeconds"
	maxMessageSize    = "MaximumMessageSize"
	retentionPeriod   = "MessageRetentionPeriod"
	receiveWait       = "ReceiveMessageWaitTimeSeconds"
	visibilityTimeout = "VisibilityTimeout"
	redrivePolicy     = "RedrivePolicy"
)

// messageBytesMax is the most that a message can have, attributes included, and all messages of a batch together.
const messageBytesMax = 1 << 20

// recordOverhead is room for what a batch holds besides a message's body and attributes.
const recordOverhead = 4 << 10

// topicHolds reports whether the max.message.bytes of a queue's topic admits messages of a size.
func topicHolds(q *api.QueueDescription, size int) bool {
	return q.MaxBatchBytes == 0 || size+recordOverhead <= q.MaxBatchBytes
}

var numbers = map[string]number{
	maxMessageSize: {setting: api.SQSPrefix + maxMessageSize, unit: 1, least: 1024, most: messageBytesMax,
		standard: messageBytesMax},
	delaySeconds: {setting: "queue.delay.ms", unit: 1000, most: 900,
		of: func(q *api.QueueDescription) time.Duration { return q.Delay }},
	receiveWait: {setting: api.SQSReceiveWait, unit: 1, most: 20},
	retentionPeriod: {setting: "retention.ms", unit: 1000, least: 60, most: 1209600, standard: 345600,
		of: retentionOf},
	visibilityTimeout: {setting: "queue.lock.ms", unit: 1000, most: 43200, standard: 30, notBelowMilli: true,
		of: func(q *api.QueueDescription) time.Duration { return q.Lock }},
}

// retentionOf is the age at which a queue drops messages. If it drops none, it is for how long deleted ones are kept.
func retentionOf(q *api.QueueDescription) time.Duration {
	if seconds, err := strconv.ParseUint(q.Notes[api.SQSDropAfter], 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	return q.Retention
}

// value is the attribute of a queue.
func (n *number) value(q *api.QueueDescription) int {
	if n.of != nil {
		return int(n.of(q) / time.Second)
	}
	if v, err := strconv.Atoi(q.Notes[n.setting]); err == nil {
		return v
	}
	return n.standard
}

// The times at which a queue was created and changed, in Unix seconds, are notes of its topic.
const (
	createdAt  = "CreatedTimestamp"
	modifiedAt = "LastModifiedTimestamp"
)

// The counts.
const (
	visibleCount = "ApproximateNumberOfMessages"
	lockedCount  = "ApproximateNumberOfMessagesNotVisible"
	delayedCount = "ApproximateNumberOfMessagesDelayed"
)

const queueARN = "QueueArn"

// unused are attributes for what there is not, with where to go instead. They can only be empty.
var unused = map[string]string{
	"KmsMasterKeyId":               "brokers do not encrypt what they store: encrypt their disks",
	"KmsDataKeyReusePeriodSeconds": "brokers do not encrypt what they store: encrypt their disks",
}

// redrive is the attribute RedrivePolicy. SDKs write the number as a number or as text.
type redrive struct {
	Target string      `json:"deadLetterTargetArn"`
	Count  json.Number `json:"maxReceiveCount"`
}

// toSettings makes the settings of a topic from the attributes of a queue.
func (c *call) toSettings(
	queue string, given attributes, fifo bool,
) (set map[string]string, unset []string, err error) {
	set = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		text := given[name]
		n, isNumber := numbers[name]
		instead, isUnused := unused[name]
		switch {
		case isNumber:
			v, err := strconv.Atoi(text)
			if err != nil || v < n.least || v > n.most {
				return nil, nil, invalidAttribute.errorf("Invalid value for the parameter %s. Reason: it must be from %d to %d.",
					name, n.least, n.most)
			}
			if v *= n.unit; n.notBelowMilli {
				v = max(v, 1)
			}
			set[n.setting] = strconv.Itoa(v)
			if name == retentionPeriod {
				set[api.SQSDropAfter] = strconv.Itoa(v / n.unit)
			}
		case name == redrivePolicy && text == "":
			unset = append(unset, deadLetterSetting, ownDeadLetters)
		case name == redrivePolicy:
			if err := redriveSettings(text, set); err != nil {
				return nil, nil, err
			}
			unwanted := ownDeadLetters
			if set[deadLetterSetting] == queue {
				set[ownDeadLetters], unwanted = "true", deadLetterSetting
			}
			delete(set, unwanted)
			unset = append(unset, unwanted)
		case name == managedSSE:
			if err := c.encryptionSetting(text, set); err != nil {
				return nil, nil, err
			}
		case name == queuePolicy:
			rest, err := policySettings(text, set)
			if err != nil {
				return nil, nil, err
			}
			unset = append(unset, rest...)
		case name == redriveAllowPolicy:
			p, err := parseAllowPolicy(text)
			if err != nil {
				return nil, nil, err
			}
			unset = append(unset, splitNotes(name, p.text(), set)...)
		case isUnused && text != "":
			return nil, nil, invalidAttribute.errorf(
				"Invalid value for the parameter %s. Reason: it can only be empty here: %s.", name, instead)
		case isUnused:
		case name == fifoQueue || ofFIFO[name] != nil:
			if err := fifoSetting(name, text, fifo, set); err != nil {
				return nil, nil, err
			}
		default:
			return nil, nil, invalidAttributeName.errorf("Unknown Attribute %s.", name)
		}
	}
	return set, unset, nil
}

// managedSSE says that messages are encrypted at rest. Brokers encrypt nothing, so it is true only while the operator
// states that the disks do. A client that has set it to false reads false.
const managedSSE = "SqsManagedSseEnabled"

func (c *call) encryptionSetting(text string, set map[string]string) error {
	if text != "false" && (text != "true" || !c.encrypted) {
		return invalidAttribute.errorf("Invalid value for the parameter %s. Reason: brokers do not encrypt what they "+
			"store. It can be false, or true if their disks are encrypted (--sqs-disks-encrypted).", managedSSE)
	}
	set[api.SQSPrefix+managedSSE] = text
	return nil
}

const (
	deadLetterSetting = "queue.dead.letter.topic"
	deliveriesSetting = "queue.max.deliveries"
	// ownDeadLetters notes that a queue's RedrivePolicy names the queue itself. Its messages are where they would be moved
	// to, so the topic has no dead-letter topic, and none of them is written again.
	ownDeadLetters = api.SQSPrefix + "RedriveToItself"
)

// redriveTarget is the queue that the RedrivePolicy of a queue names, or empty.
func redriveTarget(q *api.QueueDescription) string {
	if q.DeadLetter == "" && q.Notes[ownDeadLetters] == "true" {
		return q.Name
	}
	return q.DeadLetter
}

func redriveSettings(text string, set map[string]string) error {
	var p redrive
	err := json.Unmarshal([]byte(text), &p)
	count, numErr := strconv.Atoi(p.Count.String())
	switch target := queueOfARN(p.Target); {
	case err != nil || target == "":
		return invalidValue(text, redrivePolicy,
			"It must be a JSON object with deadLetterTargetArn, the ARN of a queue, and maxReceiveCount.")
	case numErr != nil || count < 1 || count > 1000:
		return invalidValue(text, redrivePolicy,
			"Invalid value for maxReceiveCount: "+p.Count.String()+", valid values are from 1 to 1000 both inclusive.")
	default:
		set[deadLetterSetting], set[deliveriesSetting] = target, strconv.Itoa(count)
		return nil
	}
}

// queueOfARN is empty if it is no ARN of a queue.
func queueOfARN(arn string) string {
	parts := strings.Split(arn, ":")
	if len(parts) != 6 || parts[0] != "arn" || parts[2] != "sqs" {
		return ""
	}
	return parts[5]
}

// describeAttributes is all that is set on a queue.
func (c *call) describeAttributes(q *api.QueueDescription) attributes {
	out := attributes{queueARN: c.arn(q.Name)}
	for name, n := range numbers {
		if v := n.value(q); v >= n.least { // retention without a limit has no number
			out[name] = strconv.Itoa(v)
		}
	}
	out[managedSSE] = strconv.FormatBool(c.encrypted && q.Notes[api.SQSPrefix+managedSSE] != "false")
	for _, at := range []string{createdAt, modifiedAt} {
		if v, ok := q.Notes[api.SQSPrefix+at]; ok {
			out[at] = v
		}
	}
	for _, name := range []string{queuePolicy, redriveAllowPolicy} {
		if text := joinNotes(q, name); text != "" {
			out[name] = text
		}
	}
	if size := numbers[maxMessageSize]; !topicHolds(q, size.value(q)) {
		out[maxMessageSize] = strconv.Itoa(max(q.MaxBatchBytes-recordOverhead, size.least))
	}
	if q.Order {
		out[fifoQueue] = "true"
		for name, choices := range ofFIFO {
			out[name] = cmp.Or(q.Notes[api.SQSPrefix+name], choices[0])
		}
	}
	if target := redriveTarget(q); target != "" {
		text, _ := json.Marshal(redrive{c.arn(target), json.Number(strconv.Itoa(q.Deliveries))}) // it never fails
		out[redrivePolicy] = string(text)
	}
	return out
}
