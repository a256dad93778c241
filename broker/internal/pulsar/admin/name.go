package admin

import (
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Short topic names belong to this tenant and namespace.
const (
	Public           = "public"
	DefaultNamespace = "default"
)

const (
	scheme          = "persistent://"
	partitionSuffix = "-partition-"
	nameBytesMax    = 512

	// These two are part of stored topic names.
	longPrefix = "pulsar."
	escapeMark = "_x"
)

var entityName = regexp.MustCompile(`^[-=:.\w]{1,100}$`)

// Name is the name of a topic, or of one of its partitions.
type Name struct {
	Tenant, Namespace, Local string
	Partition                int32 // -1 without -partition-N
}

// ParseTopic accepts TOPIC, TENANT/NAMESPACE/TOPIC and persistent://TENANT/NAMESPACE/TOPIC. CodeInvalidTopic.
func ParseTopic(text string) (Name, error) {
	if strings.HasPrefix(text, "non-"+scheme) {
		return Name{}, api.Errorf(api.CodeInvalidTopic, "non-persistent topics are not supported: use %s", scheme)
	}
	path := strings.TrimPrefix(text, scheme)
	if !strings.Contains(text, "/") {
		path = Public + "/" + DefaultNamespace + "/" + text
	}
	parts := strings.SplitN(path, "/", 4)
	if len(path) > nameBytesMax || len(parts) != 3 || !entityName.MatchString(parts[0]) ||
		!entityName.MatchString(parts[1]) || strings.TrimSpace(parts[2]) == "" || !utf8.ValidString(path) {
		return Name{}, api.Errorf(api.CodeInvalidTopic,
			"invalid topic name %.200q: use %sTENANT/NAMESPACE/TOPIC, of up to %d bytes", text, scheme, nameBytesMax)
	}
	n := Name{parts[0], parts[1], parts[2], -1}
	if at := strings.LastIndex(n.Local, partitionSuffix); at > 0 {
		digits := n.Local[at+len(partitionSuffix):]
		if i, err := strconv.ParseUint(digits, 10, 31); err == nil && strconv.FormatUint(i, 10) == digits {
			n.Local, n.Partition = n.Local[:at], int32(i)
		}
	}
	return n, nil
}

func (n Name) String() string {
	text := scheme + n.Tenant + "/" + n.Namespace + "/" + n.Local
	if n.Partition >= 0 {
		text += partitionSuffix + strconv.Itoa(int(n.Partition))
	}
	return text
}

// At returns the name of a partition, or with -1 that of the whole topic.
func (n Name) At(partition int32) Name {
	n.Partition = partition
	return n
}

// topicName returns the name that other protocols use. Different arguments give different names.
func topicName(tenant, namespace, local string) string {
	plain := !strings.ContainsFunc(local, func(r rune) bool { return !legal(r) }) && strings.Trim(local, ".") != "" &&
		!strings.HasPrefix(local, longPrefix) && !strings.HasPrefix(local, "__")
	if plain && tenant == Public && namespace == DefaultNamespace {
		return local
	}
	return longPrefix + escape(tenant, true) + "." + escape(namespace, true) + "." + escape(local, false)
}

// localName is the inverse of topicName. It returns false for a topic outside the namespace.
func localName(tenant, namespace, topic string) (string, bool) {
	local := topic
	if parts := strings.SplitN(topic, ".", 4); len(parts) == 4 && strings.HasPrefix(topic, longPrefix) {
		local, _ = url.PathUnescape(strings.ReplaceAll(parts[3], escapeMark, "%"))
	}
	return local, local != "" && topicName(tenant, namespace, local) == topic
}

func legal(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' || r == '-'
}

func escape(text string, dots bool) string {
	var out []byte
	for i, c := range []byte(text) {
		if !legal(rune(c)) || dots && c == '.' || strings.HasPrefix(text[i:], escapeMark) {
			out = fmt.Appendf(out, "%s%02X", escapeMark, c)
		} else {
			out = append(out, c)
		}
	}
	return string(out)
}

func checkEntity(kind, name string) error {
	if !entityName.MatchString(name) {
		return api.Errorf(api.CodeInvalidRequest,
			"invalid %s name %.100q: use 1 to 100 letters, digits and -=:._", kind, name)
	}
	return nil
}
