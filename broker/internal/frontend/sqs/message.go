package sqs

import (
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// value is the value of a message's attribute. Its type is String, Number or Binary, and may go on behind a dot.
type value struct {
	DataType    string
	StringValue *string     `json:",omitempty" xml:",omitempty"`
	BinaryValue base64Bytes `json:",omitempty" xml:",omitempty"`
}

const (
	typeString = "String"
	typeBinary = "Binary"
)

func (v *value) bytes() []byte {
	if v.StringValue != nil {
		return []byte(*v.StringValue)
	}
	return v.BinaryValue
}

// In the log, the body of a message is the value of its record, the group ID is the key, and each attribute is a header
// of the same name. These headers have the rest. No attribute can have such a name.
const (
	headerID     = api.MessageIDHeader
	headerSender = "sqs:sender"        // the user who has sent it, if the cluster asks who clients are
	headerTrace  = properties.SQSTrace // the system attribute AWSTraceHeader
	headerType   = "sqs:type:"         // followed by the name of an attribute: its type, if that is not String
	// headerDeadQueue is written by the broker into dead letters: where they come from. There are others of deadHeaders,
	// for those who read the topic.
	headerDeadQueue = deadHeaders + "queue"
	headerDeadCount = deadHeaders + "deliveries" // how often it was received there
	headerDeadSent  = deadHeaders + "sent"       // when it was sent there, Unix ms
	deadHeaders     = api.DeadHeaders
)

const (
	attributesMax  = 10  // of a message
	attributeBytes = 256 // of an attribute's name, and of its type
)

var (
	validAttribute = regexp.MustCompile(`^[\p{L}\p{N}_.-]+$`)
	validType      = regexp.MustCompile(`^(String|Number|Binary)(\..+)?$`)
	validGroup     = regexp.MustCompile("^[!-~]{1,128}$")
)

// isText says whether SQS takes the characters of a text.
func isText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool {
		return r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xFFFE || r == 0xFFFF
	})
}

// messageID is written as a UUID (RFC 9562), as SQS does.
type messageID [16]byte

func newID() (id messageID) {
	_, _ = rand.Read(id[:]) // it never fails
	id[6], id[8] = id[6]&0x0F|0x40, id[8]&0x3F|0x80
	return id
}

func (id messageID) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

func checkAttribute(name string, v *value) error {
	lower := strings.ToLower(name)
	wrong := func(why string) error {
		return invalidParameter.errorf("Message (user) attribute '%s' %s.", clip(name), why)
	}
	switch {
	case len(name) > attributeBytes || !validAttribute.MatchString(name) || strings.HasPrefix(name, ".") ||
		strings.HasSuffix(name, ".") ||
		strings.HasPrefix(lower, "aws.") || strings.HasPrefix(lower, "amazon."):
		return wrong("has an invalid name: it can have letters, digits, '_', '-' and '.', but not at its ends, up to 256 " +
			"bytes, and not begin with AWS. or Amazon")
	case len(v.DataType) > attributeBytes || !validType.MatchString(v.DataType):
		return wrong(
			"has an invalid type: it must be String, Number or Binary, optionally followed by a dot and a custom label")
	case v.StringValue != nil && !isText(*v.StringValue):
		return wrong("contains characters that are not allowed")
	case strings.HasPrefix(v.DataType, typeBinary) != (v.StringValue == nil), len(v.bytes()) == 0:
		kind, _, _ := strings.Cut(v.DataType, ".")
		return wrong("must contain a non-empty value of type '" + kind + "'")
	}
	return nil
}

func clip(s string) string { return s[:min(len(s), attributeBytes)] }

// toMessage makes the record of a message. Its size is that of the body and the attributes.
func (c *call) toMessage(q *api.QueueDescription, m *newMessage) (out api.Message, id messageID, size int, err error) {
	switch {
	case m.MessageBody == "":
		return out, id, 0, missing("MessageBody")
	case !isText(m.MessageBody):
		return out, id, 0,
			invalidContents.errorf("Invalid characters found. Valid unicode characters are #x9 | #xA | #xD | #x20 to #xD7FF | " +
				"#xE000 to #xFFFD | #x10000 to #x10FFFF")
	case m.DelaySeconds != nil && (*m.DelaySeconds < 0 || *m.DelaySeconds > numbers[delaySeconds].most):
		return out, id, 0, invalidValue(*m.DelaySeconds, delaySeconds, "DelaySeconds must be >= 0 and <= 900.")
	case m.MessageDeduplicationId != nil && !q.Order:
		return out, id, 0, invalidValue(clip(*m.MessageDeduplicationId), "MessageDeduplicationId",
			"The request includes a parameter that is not valid for this queue type.")
	case m.MessageGroupId != nil && !validGroup.MatchString(*m.MessageGroupId):
		return out, id, 0, invalidValue(clip(*m.MessageGroupId), "MessageGroupId",
			"MessageGroupId can only include alphanumeric and punctuation characters. 1 to 128 in length.")
	case len(m.MessageAttributes) > attributesMax:
		return out, id, 0, invalidParameter.errorf("Number of message attributes [%d] exceeds the allowed maximum [%d].",
			len(m.MessageAttributes), attributesMax)
	}
	id = newID()
	body, decoded := m.decodeBody()
	out = api.Message{Value: body}
	if m.MessageGroupId != nil {
		out.Key = []byte(*m.MessageGroupId)
	}
	add := func(key string, value []byte) {
		out.Headers = append(out.Headers, record.HeaderField{Key: key, Value: value})
	}
	add(headerID, id[:])
	if c.who != api.Anonymous {
		add(headerSender, []byte(tenancy.LoginName(c.who.Name)))
	}
	if q.Order {
		if err := m.toFIFO(q, &out); err != nil {
			return out, id, 0, err
		}
	} else if m.DelaySeconds != nil {
		out.Headers = append(out.Headers, record.Due(c.now.Add(time.Duration(*m.DelaySeconds)*time.Second)))
	} else {
		add(api.DelayHeader, []byte(count(q.Delay.Milliseconds())))
	}
	if trace, ok := m.MessageSystemAttributes[traceHeader]; ok {
		add(headerTrace, trace.bytes())
	} else if c.trace != "" {
		add(headerTrace, []byte(c.trace))
	}
	size = len(m.MessageBody)
	for _, name := range slices.Sorted(maps.Keys(m.MessageAttributes)) {
		v := m.MessageAttributes[name]
		if err := checkAttribute(name, &v); err != nil {
			return out, id, 0, err
		}
		size += len(name) + len(v.DataType) + len(v.bytes())
		if api.IsDeadLetterHeader(name) { // a dead letter that is sent on is a new message
			continue
		}
		if decoded && name == properties.BodyEncodingHeader {
			continue
		}
		add(name, v.bytes())
		if v.DataType != typeString {
			add(headerType+name, []byte(v.DataType))
		}
	}
	return out, id, size, nil
}

// The system attributes of a message.
const (
	traceHeader   = "AWSTraceHeader"
	senderID      = "SenderId"
	sentAt        = "SentTimestamp"
	receiveCount  = "ApproximateReceiveCount"
	firstReceived = "ApproximateFirstReceiveTimestamp"
	groupID       = "MessageGroupId"
	deadSource    = "DeadLetterQueueSourceArn"
)

type message struct {
	MessageId              string     `json:",omitempty" xml:",omitempty"`
	ReceiptHandle          string     `json:",omitempty" xml:",omitempty"`
	MD5OfBody              string     `json:",omitempty" xml:",omitempty"`
	Body                   string     `json:",omitempty" xml:",omitempty"`
	Attributes             attributes `json:",omitempty" xml:"Attribute"`
	MD5OfMessageAttributes string     `json:",omitempty" xml:",omitempty"`
	MessageAttributes      values     `json:",omitempty" xml:"MessageAttribute"`
}

// fromDelivery makes the message that a client gets, whoever has written the record. Of the attributes, the client gets
// those that it has asked for.
func (c *call) fromDelivery(d *api.Delivery, system, own []string) message {
	out := message{ReceiptHandle: toReceipt(d.Token), Attributes: attributes{
		sentAt: count(d.Timestamp), receiveCount: strconv.Itoa(d.Count), firstReceived: count(d.First.UnixMilli()),
	}}
	var added []record.HeaderField
	body, encoding := encodeBody(d.Value)
	out.Body = body
	if encoding != "" {
		added = append(added, record.HeaderField{Key: properties.BodyEncodingHeader, Value: []byte(encoding)})
	}
	out.MD5OfBody = md5Hex([]byte(out.Body))
	// Where SQS clients have not written the record, its place in the log tells it from all others of the queue.
	id := messageID{}
	binary.BigEndian.PutUint64(id[8:], uint64(d.Offset))
	binary.BigEndian.PutUint32(id[4:], uint32(d.Partition))
	if validGroup.Match(d.Key) {
		out.Attributes[groupID] = string(d.Key)
	} else if len(d.Key) > 0 {
		added = append(added, record.HeaderField{Key: properties.KeyHeader, Value: d.Key})
	}
	native := false
	for _, h := range d.Headers {
		switch {
		case h.Key == headerID && len(h.Value) == len(id):
			copy(id[:], h.Value)
			native = true
			if out.Attributes[senderID] == "" {
				out.Attributes[senderID] = api.Anonymous.Name
			}
		case h.Key == headerSender:
			out.Attributes[senderID] = string(h.Value)
		case h.Key == headerTrace:
			out.Attributes[traceHeader] = string(h.Value)
		case h.Key == record.DedupHeader:
			out.Attributes[dedupID], _, _ = strings.Cut(string(h.Value), "\x00")
			out.Attributes[sequenceNumber] = sequence(d.Offset)
		case h.Key == headerDeadQueue:
			out.Attributes[deadSource] = c.arn(string(h.Value))
		case h.Key == headerDeadSent:
			if ms, err := strconv.ParseInt(string(h.Value), 10, 64); err == nil {
				out.Attributes[sentAt] = count(ms)
			}
		case h.Key == headerDeadCount:
			before, _ := strconv.Atoi(string(h.Value))
			out.Attributes[receiveCount] = strconv.Itoa(d.Count + max(before, 0))
		}
	}
	if !native && out.Attributes[traceHeader] == "" {
		set := properties.Of(&d.Record)
		if trace := set.XRay(); trace != "" {
			out.Attributes[traceHeader] = trace
		}
	}
	out.MessageId = id.String()
	out.asDeadLetter(d)
	maps.DeleteFunc(out.Attributes, func(name, _ string) bool {
		return !slices.Contains(system, name) &&
			!slices.Contains(system, "All")
	})
	out.MessageAttributes = toAttributes(&d.Record, native, added, own)
	out.MD5OfMessageAttributes = md5OfAttributes(out.MessageAttributes)
	return out
}

func toValue(dataType string, b []byte) value {
	text := string(b)
	if strings.HasPrefix(dataType, typeBinary) || !isText(text) {
		if !strings.HasPrefix(dataType, typeBinary) {
			dataType = typeBinary
		}
		return value{DataType: dataType, BinaryValue: b}
	}
	if dataType == "" {
		dataType = typeString
	}
	return value{DataType: dataType, StringValue: &text}
}

// matches says whether a client that asks for want gets an attribute: by its name, all, or all with a prefix.
func matches(want, name string) bool {
	prefix, isPrefix := strings.CutSuffix(want, ".*")
	return want == "All" || want == "*" || want == name || isPrefix && strings.HasPrefix(name, prefix)
}

func md5Hex(b []byte) string {
	sum := md5.Sum(b)
	return hex.EncodeToString(sum[:])
}

// md5OfAttributes is empty without attributes. By their names, it hashes the name, the type and the value of each, all
// with their lengths in front, and before the value a byte for its kind.
func md5OfAttributes(m values) string {
	if len(m) == 0 {
		return ""
	}
	var b []byte
	put := func(part []byte) { b = append(binary.BigEndian.AppendUint32(b, uint32(len(part))), part...) }
	for _, name := range slices.Sorted(maps.Keys(m)) {
		v := m[name]
		put([]byte(name))
		put([]byte(v.DataType))
		kind := byte(1)
		if v.StringValue == nil {
			kind = 2
		}
		b = append(b, kind)
		put(v.bytes())
	}
	return md5Hex(b)
}

// A receipt handle is the token of a delivery.
func toReceipt(t api.MessageToken) string { return base64.RawURLEncoding.EncodeToString(t) }

func fromReceipt(s string) (api.MessageToken, error) {
	if s == "" {
		return nil, missing("ReceiptHandle")
	}
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil || len(b) != api.MessageTokenBytes {
		return nil, invalidReceipt.errorf("The input receipt handle %q is not a valid receipt handle.", clip(s))
	}
	return b, nil
}
