package mqadmin

import (
	"cmp"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/regexlimit"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// Below feature.HostPermissions, a cluster cannot store permissions. An import then creates ACLs in their place.

const (
	kindACL = "acl"

	expressionMax = 4096 // bytes
	literalsMax   = 500  // names that one expression is replaced with
)

// matcher compiles a permission. One that is empty or cannot be compiled matches nothing.
func matcher(expression string) (matches func(string) bool, ok bool) {
	if expression != "" && len(expression) <= expressionMax {
		if re, err := regexlimit.Compile(expression); err == nil {
			return re.MatchString, true
		}
	}
	return func(string) bool { return false }, expression == ""
}

// translator turns permissions into ACLs that allow no more.
type translator struct {
	*importer
	file    *File
	names   map[string][]string // of the file's queues and exchanges, by virtual host
	foreign []string            // topics that store none of the file's queues
}

// importAsACLs must follow the import of the users, because a name that has ACLs gets no password from a file.
func (im *importer) importAsACLs(f *File) error {
	if len(f.Permissions) == 0 {
		return nil
	}
	existing, err := im.Broker.DescribeACLs(im.ctx, api.ACLFilter{Type: api.ResourceAny, Pattern: api.PatternAny,
		Operation: api.OpAny, Permission: api.PermissionAny})
	if err != nil {
		return err
	}
	topics, err := im.Broker.ListTopics(im.ctx, true)
	if err != nil {
		return err
	}
	now, err := im.Topology(im.ctx, "")
	if err != nil {
		return err
	}
	t, have := newTranslator(im, f, topics, now.Queues), map[api.ACL]bool{}
	for _, a := range existing {
		have[a] = true
	}
	seesAllTopics := im.Broker.AuthorizedOperations(api.ResourceTopic, "*")&(1<<api.OpDescribe) != 0
	for _, p := range f.Permissions {
		o := id{kindPermission, p.VHost, p.User}
		if p.VHost == mq.DefaultVHost && !seesAllTopics {
			im.omit(o, "checking which topics it would open needs describe on all topics")
			continue
		}
		acls := t.translate(p)
		count, err := int64(len(acls)), im.ctx.Err()
		acls = slices.DeleteFunc(acls, func(a api.ACL) bool { return have[a] })
		if !im.dryRun && err == nil {
			err = cmp.Or(im.Broker.CreateACLs(im.ctx, acls)...)
		}
		if interrupts(err) {
			return err
		} else if err != nil {
			im.omit(o, "%v", err)
		} else if count > 0 {
			im.Imported[kindACL] += count
		}
	}
	return nil
}

// newTranslator takes the cluster's topics and queues as they are after the import of the file's queues. A plain topic
// belongs to the file only if the declaration of a stream has created it. Any other merely shares its name with a queue
// of the file: a stream that has adopted it, a volatile queue or a subscription.
func newTranslator(im *importer, f *File, topics []api.TopicSummary, queues []mq.Queue) *translator {
	createdAsStream := map[string]bool{}
	for _, q := range queues {
		if q.Stream && q.Origin == mq.OriginCreated {
			createdAsStream[q.Name.Topic()] = true
		}
	}
	t, ours := &translator{importer: im, file: f, names: map[string][]string{}}, map[string]bool{}
	for _, q := range f.Queues {
		t.names[q.VHost] = append(t.names[q.VHost], q.Name)
		ours[q.Model().Name.Topic()] = im.exists[id{kindQueue, q.VHost, q.Name}]
	}
	for _, e := range f.Exchanges {
		t.names[e.VHost] = append(t.names[e.VHost], e.Name)
	}
	for vhost, names := range t.names {
		t.names[vhost] = slices.Compact(slices.Sorted(slices.Values(append(names, predeclared...))))
	}
	for _, topic := range topics {
		if !ours[topic.Name] || !topic.Queue && !createdAsStream[topic.Name] {
			t.foreign = append(t.foreign, topic.Name)
		}
	}
	return t
}

// unsafeUser says why a name gets no ACLs, or returns nothing.
func unsafeUser(name string) string {
	switch {
	case name == localGuest:
		return guestRefusal
	case slices.Contains(reservedNames, name):
		return reservedNameRefusal
	}
	return ""
}

func (t *translator) translate(p Permission) []api.ACL {
	o := id{kindPermission, p.VHost, p.User}
	if reason := unsafeUser(p.User); reason != "" || !t.exists[vhostID(p.VHost)] {
		t.omit(o, "%s", cmp.Or(reason, "there is no such virtual host"))
		return nil
	}
	// restricted: a topic permission narrows what the user may do with an exchange.
	restricted := func(n pattern) bool {
		return slices.ContainsFunc(t.file.Topics, func(r TopicPermission) bool {
			return r.User == p.User && r.VHost == p.VHost && n.covers(r.Exchange) && (r.Read != ".*" || r.Write != ".*")
		})
	}
	writes, _ := matcher(p.Write)
	reads, _ := matcher(p.Read)
	if writes("amq.default") && !writes("") {
		t.omit(o, "write on amq.default: grant write on each queue that the user publishes to by name")
	}
	// In RabbitMQ, write on a queue only lets a user bind it. Here it also lets the user send to it. That is no gain for
	// one who may use the default exchange, or both bind and publish to another.
	sends := writes("amq.default") || p.Write == p.Read && p.Write == p.Configure ||
		slices.ContainsFunc(t.names[p.VHost], func(name string) bool {
			return t.exists[id{kindExchange, p.VHost, name}] && writes(name) && reads(name)
		})
	return slices.Concat(
		t.grant(o, "configure", p.Configure, func(pattern) bool { return false }, api.OpCreate, api.OpDelete),
		t.grant(o, "write", p.Write, func(n pattern) bool {
			return restricted(n) || !sends && (n.prefixed || t.exists[id{kindQueue, p.VHost, n.name}])
		}, api.OpWrite),
		t.grant(o, "read", p.Read, restricted, api.OpRead),
	)
}

// grant translates one expression. Where no safe pattern expresses it, it names the file's objects that match.
func (t *translator) grant(
	o id, right, expression string, tooWide func(pattern) bool, operations ...api.Operation,
) (acls []api.ACL) {
	matches, ok := matcher(expression)
	if !ok {
		t.omit(o, "%s %.100q: the expression is too long, or is not in RE2 syntax", right, expression)
	}
	if !ok || expression == "" {
		return nil
	}
	unsafe := func(p pattern) bool { return tooWide(p) || t.escapes(o.vhost, p) }
	patterns, exact := patternsOf(expression)
	if wider := slices.ContainsFunc(patterns, unsafe); wider || !exact {
		patterns = slices.DeleteFunc(patterns, unsafe)
		for _, name := range t.names[o.vhost] {
			if len(patterns) < literalsMax && matches(name) && !unsafe(pattern{name: name}) &&
				!slices.ContainsFunc(patterns, func(p pattern) bool { return p.covers(name) }) {
				patterns = append(patterns, pattern{name: name})
			}
		}
		why := "ACLs match only names and prefixes"
		if wider {
			why = "as an ACL it would allow more than in RabbitMQ"
		}
		t.omit(o, "%s %q: %s; narrowed to %d names or prefixes", right, expression, why, len(patterns))
	}
	principal := api.Principal{Type: api.UserPrincipal, Name: o.name}.String()
	for _, p := range patterns {
		a := api.ACL{Type: api.ResourceTopic, Name: mq.Name{VHost: o.vhost, Name: p.name}.Topic(),
			Pattern: api.PatternLiteral, Principal: principal, Host: "*", Permission: api.Allow}
		if p.prefixed {
			a.Pattern = api.PatternPrefixed
		}
		for _, a.Operation = range operations {
			acls = append(acls, a)
			if p.prefixed && strings.HasSuffix(a.Name, "_") {
				// "_-" begins an escaped byte, so the prefix "app_" would also cover the name "app:x".
				deny := a
				deny.Name, deny.Permission = a.Name+"-", api.Deny
				acls = append(acls, deny)
			}
		}
	}
	return acls
}

// escapes reports whether the ACL for a pattern would reach beyond its virtual host. The default one shares its names
// with all other topics.
func (t *translator) escapes(vhost string, p pattern) bool {
	if vhost != mq.DefaultVHost {
		return false
	}
	p.name = mq.Name{VHost: vhost, Name: p.name}.Topic()
	return p.covers("vhost.") || p.covers("__") || slices.ContainsFunc(t.foreign, p.covers)
}
