package activemq

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// namespaceProperty lets a consumer of the shared dead-letter queue select the messages of its scenario.
const namespaceProperty = "scenario"

// message is a delivery. All clients use the same names for the same fields.
type message struct {
	fields map[string]string
	native any
}

var (
	// usual are the values that a line leaves out.
	usual = map[string]string{
		"id": "set", "timestamp": "set", "expires": "0", "priority": "4", "persistent": "true", "count": "1",
		"p.JMSXDeliveryCount": "Integer:1",
	}
	// varying are the fields whose values differ from run to run, or are the wording of an error.
	varying = []string{
		"id", "timestamp", "p.scheduledJobId", "p.originalExpiration",
		"a.x-opt-delivery-time", "header-ttl", "p.transformation-error",
	}
	// oneSided matches the fields that one server adds to many messages. They are the kept differences
	// death-properties, stomp-group-headers, message-type-annotation and transformer-properties.
	oneSided      = regexp.MustCompile(`^(p\.x-(first|last)-death-|h\.JMSX|a\.x-opt-jms-msg-type$|p\.JMS_AMQP_)`)
	temporaryName = regexp.MustCompile(`(temp-(queue|topic)(://|/)).*`)
)

// describe returns the body, and the fields that do not have their usual values.
func (m *message) describe(all bool) string {
	fields := maps.Clone(m.fields)
	fields["id"], fields["timestamp"] = cmp.Or(fields["id"], "0"), cmp.Or(fields["timestamp"], "0")
	if expires, _ := strconv.ParseInt(fields["expires"], 10, 64); expires > 0 {
		sent, _ := strconv.ParseInt(fields["timestamp"], 10, 64)
		fields["expires"] = "+" + strconv.FormatInt((expires-sent+50)/100*100, 10)
	}
	words := []string{cmp.Or(fields["body"], "-")}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		value := temporaryName.ReplaceAllString(fields[name], "$1")
		if slices.Contains(varying, name) && value != "0" && !strings.HasSuffix(strings.ToLower(value), "long:0") {
			value = "set"
		}
		hidden := name == "body" || name == "p."+namespaceProperty || !all && oneSided.MatchString(name)
		if name == "p.dlqDeliveryFailureCause" { // other causes are part of death-properties
			value = strconv.FormatBool(strings.Contains(value, "Message Expired"))
			name, hidden = "expired", value == "false" && !all
		}
		if expected, has := usual[name]; !hidden && (!has || value != expected) {
			words = append(words, name+"="+value)
		}
	}
	return strings.Join(words, " ")
}

// prefixed returns the options whose names begin with a prefix, without it and in the order of their names.
func (o options) prefixed(prefix string) (pairs [][2]string) {
	for _, name := range slices.Sorted(maps.Keys(o)) {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			pairs = append(pairs, [2]string{rest, o[name]})
		}
	}
	return pairs
}

func (o options) number(name string, otherwise int64) int64 {
	n, err := strconv.ParseInt(o[name], 10, 64)
	if err != nil {
		return otherwise
	}
	return n
}

// typed converts the value of a property, such as "int:3".
func typed(text string) any {
	kind, value, _ := strings.Cut(text, ":")
	n, _ := strconv.ParseFloat(value, 64)
	converted, ok := map[string]any{
		"bool": value == "true", "byte": int8(n), "short": int16(n), "int": int32(n), "long": int64(n),
		"float": float32(n), "double": n,
	}[kind]
	if !ok {
		return text
	}
	return converted
}
