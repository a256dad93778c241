package mqadmin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"net/url"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// RabbitVersion is the release of RabbitMQ whose formats are followed. Tools choose features by it.
const RabbitVersion = "4.2.0"

// MaxFileBytes limits a definitions file.
const MaxFileBytes = 16 << 20

// File is a definitions file. In the file of one virtual host, objects do not name theirs.
type File struct {
	Version       string            `json:"rabbit_version"`
	Product       string            `json:"product_name"`
	OriginalVHost string            `json:"original_vhost_name,omitempty"`
	Metadata      *Metadata         `json:"metadata,omitempty"`
	Limits        Limits            `json:"limits,omitempty"`
	Users         []UserRecord      `json:"users,omitzero"`
	Permissions   []Permission      `json:"permissions,omitzero"`
	Topics        []TopicPermission `json:"topic_permissions,omitzero"`
	Parameters    []Parameter       `json:"parameters"`
	Globals       []Parameter       `json:"global_parameters,omitzero"`
	VHosts        []VHost           `json:"vhosts,omitzero"`
	Policies      []Policy          `json:"policies"`
	Exchanges     []Exchange        `json:"exchanges"`
	Queues        []Queue           `json:"queues"`
	Bindings      []Binding         `json:"bindings"`

	limits []mq.Parameter // see expandParameters
}

// Metadata describes a virtual host.
type Metadata struct {
	Description      string `json:"description"`
	Tags             Tags   `json:"tags"`
	DefaultQueueType string `json:"default_queue_type,omitempty"`
	Protected        Bool   `json:"protected_from_deletion,omitempty"`
}

// VHost is the JSON of a virtual host. Releases of RabbitMQ differ in where they put the metadata.
type VHost struct {
	Name string `json:"name"`
	Metadata
	Nested Metadata `json:"metadata"`
	Limits Limits   `json:"limits,omitempty"`
}

// IsProtected reports whether the virtual host is to be protected from deletion.
func (v VHost) IsProtected() bool { return bool(v.Protected || v.Nested.Protected) }

// Model converts the virtual host.
func (v VHost) Model() mq.VHost {
	m := mq.VHost{Name: v.Name, Description: cmp.Or(v.Description, v.Nested.Description), Tags: v.Tags,
		DefaultQueueType: cmp.Or(v.DefaultQueueType, v.Nested.DefaultQueueType)}
	if len(m.Tags) == 0 {
		m.Tags = v.Nested.Tags
	}
	if m.DefaultQueueType == "undefined" { // RabbitMQ 3.13 exports this
		m.DefaultQueueType = ""
	}
	return m
}

// Policy is the JSON of a policy.
type Policy struct {
	VHost      string  `json:"vhost,omitempty"`
	Name       string  `json:"name"`
	Pattern    *string `json:"pattern"` // required, because the empty pattern matches everything
	ApplyTo    string  `json:"apply-to"`
	Priority   Int     `json:"priority"`
	Definition Table   `json:"definition"`
	Operator   bool    `json:"-"` // a file has operator policies among its parameters
}

// Model converts a policy that has a pattern.
func (p Policy) Model() mq.Policy {
	return mq.Policy{Name: mq.Name{VHost: p.VHost, Name: p.Name}, Pattern: *p.Pattern, ApplyTo: cmp.Or(p.ApplyTo, "all"),
		Priority: int64(p.Priority), Definition: mq.Table(p.Definition), Operator: p.Operator}
}

// Queue is the JSON of a queue.
type Queue struct {
	VHost      string `json:"vhost,omitempty"`
	Name       string `json:"name"`
	Durable    *Bool  `json:"durable"` // default: true
	AutoDelete Bool   `json:"auto_delete"`
	Arguments  Table  `json:"arguments"`
	Type       string `json:"type,omitempty"`
}

// Model converts the queue.
func (q Queue) Model() mq.QueueDefinition {
	if q.Type == "quorum" || q.Type == "stream" { // a file may have the type without the argument
		arguments := Table{"x-queue-type": q.Type}
		maps.Copy(arguments, q.Arguments)
		q.Arguments = arguments
	}
	return mq.QueueDefinition{Name: mq.Name{VHost: q.VHost, Name: q.Name}, Durable: q.Durable == nil || bool(*q.Durable),
		AutoDelete: bool(q.AutoDelete), Arguments: mq.Table(q.Arguments)}
}

// Exchange is the JSON of an exchange, which has all the fields of a queue.
type Exchange struct {
	Queue
	Internal Bool `json:"internal"`
}

// Model converts the exchange.
func (e Exchange) Model() mq.Exchange {
	q := e.Queue.Model()
	return mq.Exchange{Name: q.Name, Type: cmp.Or(e.Type, "direct"), Durable: q.Durable, AutoDelete: q.AutoDelete,
		Internal: bool(e.Internal), Arguments: q.Arguments}
}

// Binding is the JSON of a binding.
type Binding struct {
	VHost           string `json:"vhost,omitempty"`
	Source          string `json:"source"`
	Destination     string `json:"destination"`
	DestinationType string `json:"destination_type"`
	Key             string `json:"routing_key"`
	Arguments       Table  `json:"arguments"`
}

// Model converts the binding.
func (b Binding) Model() mq.Binding {
	return mq.Binding{VHost: b.VHost, Source: b.Source, Destination: b.Destination,
		ToExchange: b.DestinationType == kindExchange, Key: b.Key, Arguments: mq.Table(b.Arguments)}
}

// DestinationType returns "queue" or "exchange".
func DestinationType(b mq.Binding) string {
	if b.ToExchange {
		return kindExchange
	}
	return kindQueue
}

// PropertiesKey tells the bindings between two objects apart: the escaped routing key, and a hash of any arguments.
func PropertiesKey(b mq.Binding) string {
	key := strings.ReplaceAll(url.QueryEscape(b.Key), "~", "%7E")
	if len(b.Arguments) == 0 {
		return cmp.Or(key, "~")
	}
	sum := sha256.Sum256([]byte(Table(b.Arguments).String()))
	return key + "~" + base64.RawURLEncoding.EncodeToString(sum[:9])
}

// predeclared are the exchanges that every virtual host has, besides the default one.
var predeclared = []string{"amq.direct", "amq.fanout", "amq.headers", "amq.match", "amq.rabbitmq.trace", "amq.topic"}

// Reserved reports whether only the broker can create an exchange or a queue with this name.
func Reserved(name string) bool { return name == "" || strings.HasPrefix(name, "amq.") }

// Export returns the definitions of a virtual host, or of all if vhost is empty. It omits passwords, and queues that
// are exclusive or have generated names.
func (a Admin) Export(ctx context.Context, vhost string) (*File, error) {
	d, err := a.Topology(ctx, vhost)
	f := &File{Version: RabbitVersion, Product: "Flotilla", OriginalVHost: vhost,
		Policies: []Policy{}, Exchanges: []Exchange{}, Queues: []Queue{}, Bindings: []Binding{}}
	if vhost == "" {
		f.Users, f.Permissions, f.Topics = []UserRecord{}, []Permission{}, []TopicPermission{}
		f.Globals = a.GlobalParameters(d)
	}
	in := func(name string) string { return strings.TrimPrefix(name, vhost) } // empty in the file of one virtual host
	protected := ProtectedVHosts(d)
	for _, v := range d.VHosts {
		m := Metadata{Description: v.Description, Tags: append(Tags{}, v.Tags...), DefaultQueueType: v.DefaultQueueType,
			Protected: Bool(protected[v.Name])}
		if vhost == "" {
			f.VHosts = append(f.VHosts, VHost{Name: v.Name, Metadata: m, Nested: m})
		} else {
			f.Metadata = &m
		}
	}
	for _, p := range d.Policies {
		if !p.Operator {
			f.Policies = append(f.Policies, Policy{VHost: in(p.Name.VHost), Name: p.Name.Name, Pattern: &p.Pattern,
				ApplyTo: p.ApplyTo, Priority: Int(p.Priority), Definition: Table(p.Definition)})
		}
	}
	f.Parameters = Map(RuntimeParameters(d), func(p Parameter) Parameter {
		p.VHost = in(p.VHost)
		return p
	})
	for _, e := range d.Exchanges {
		if !Reserved(e.Name.Name) {
			common := Queue{in(e.Name.VHost), e.Name.Name, new(Bool(e.Durable)), Bool(e.AutoDelete), Table(e.Arguments),
				e.Type}
			f.Exchanges = append(f.Exchanges, Exchange{common, Bool(e.Internal)})
		}
	}
	exported := map[mq.Name]bool{}
	for _, q := range d.Queues {
		if exported[q.Name] = !q.Exclusive && !Reserved(q.Name.Name); exported[q.Name] {
			f.Queues = append(f.Queues, Queue{in(q.Name.VHost), q.Name.Name, new(Bool(q.Durable)), Bool(q.AutoDelete),
				ArgumentsOf(q.QueueDefinition), ""})
		}
	}
	for _, b := range d.Bindings {
		if b.ToExchange || exported[mq.Name{VHost: b.VHost, Name: b.Destination}] {
			f.Bindings = append(f.Bindings,
				Binding{in(b.VHost), b.Source, b.Destination, DestinationType(b), b.Key, Table(b.Arguments)})
		}
	}
	if err == nil && vhost == "" {
		err = a.exportUsers(ctx, f, UserLimits(d))
	}
	return f, err
}

// ArgumentsOf returns the arguments of a queue with its type, which RabbitMQ always lists.
func ArgumentsOf(q mq.QueueDefinition) Table {
	arguments := Table{mq.TypeArgument: q.Type()}
	maps.Copy(arguments, q.Arguments)
	return arguments
}
