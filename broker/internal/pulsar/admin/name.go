package admin

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// Short topic names belong to this tenant and namespace.
const (
	Public           = "public"
	DefaultNamespace = "default"
)

const (
	scheme          = "persistent://"
	schemeNegation  = "non-"
	partitionSuffix = "-partition-"
	nameBytesMax    = 512
)

var entityName = regexp.MustCompile(`^[-=:.\w]{1,100}$`)

// Name is the name of a topic, or of one of its partitions.
type Name struct {
	Tenant, Namespace, Local string
	Partition                int32 // -1 without -partition-N
	NonPersistent            bool
}

// ParseTopic accepts TOPIC, TENANT/NAMESPACE/TOPIC and [non-]persistent://TENANT/NAMESPACE/TOPIC. CodeInvalidTopic.
func ParseTopic(text string) (Name, error) {
	path, nonPersistent := strings.CutPrefix(text, schemeNegation+scheme)
	if !nonPersistent {
		path = strings.TrimPrefix(text, scheme)
	}
	if !strings.Contains(text, "/") {
		path = Public + "/" + DefaultNamespace + "/" + text
	}
	parts := strings.SplitN(path, "/", 4)
	if len(path) > nameBytesMax || len(parts) != 3 || !entityName.MatchString(parts[0]) ||
		!entityName.MatchString(parts[1]) || strings.TrimSpace(parts[2]) == "" || !utf8.ValidString(path) {
		return Name{}, api.Errorf(api.CodeInvalidTopic,
			"invalid topic name %.200q: use %sTENANT/NAMESPACE/TOPIC, of up to %d bytes", text, scheme, nameBytesMax)
	}
	n := Name{parts[0], parts[1], parts[2], -1, nonPersistent}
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
	if n.NonPersistent {
		text = schemeNegation + text
	}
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

// stored returns the name that other protocols use for the whole topic. Different topics have different names.
func (n Name) stored() string { return n.abbreviated().spelledOut() }

func (n Name) spelledOut() string {
	return topicname.Pulsar{Tenant: n.Tenant, Namespace: n.Namespace, Local: n.Local,
		NonPersistent: n.NonPersistent}.Topic()
}

// nameOf is the inverse of Name.spelledOut. It returns false for a topic that Pulsar's clients cannot name.
func nameOf(topic string) (Name, bool) {
	n, ok := topicname.PulsarOf(topic)
	return Name{n.Tenant, n.Namespace, n.Local, -1, n.NonPersistent}, ok
}

func checkEntity(kind, name string) error {
	if !entityName.MatchString(name) {
		return api.Errorf(api.CodeInvalidRequest,
			"invalid %s name %.100q: use 1 to 100 letters, digits and -=:._", kind, name)
	}
	return nil
}
