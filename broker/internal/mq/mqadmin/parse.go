package mqadmin

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// The top-level keys of a file: lists of objects, and remarks about the export.
var (
	sections = strings.Fields(
		"users permissions topic_permissions parameters global_parameters vhosts policies exchanges queues bindings")
	remarks = strings.Fields("rabbit_version rabbitmq_version product_name product_version rabbitmq_definition_format " +
		"original_cluster_name original_vhost_name explanation description metadata limits")
)

// maxObjects limits each section of a file.
const maxObjects = 100_000

// parse reads a file, checks its structure, and gives each object a virtual host. It also returns the keys of unknown
// sections. With a vhost, all objects go there.
func parse(text []byte, vhost string) (f *File, unknown []string, err error) {
	if len(text) > MaxFileBytes {
		return nil, nil, invalid("the file has %d bytes; the limit is %d", len(text), MaxFileBytes)
	}
	var top map[string]json.RawMessage
	if err := Decode(text, &top); err != nil {
		return nil, nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(top)) {
		var items []struct{} // counts them without using memory
		isList := json.Unmarshal(top[key], &items) == nil
		switch lower := strings.ToLower(key); {
		case len(items) > maxObjects:
			return nil, nil, invalid("the file has %d %s; the limit is %d", len(items), key, maxObjects)
		case slices.Contains(sections, lower):
			f = new(File)
		case !slices.Contains(remarks, lower) && (!isList || len(items) > 0):
			unknown = append(unknown, key)
		}
	}
	if f == nil {
		return nil, nil, invalid("this is not a definitions file: it has none of %s", strings.Join(sections, ", "))
	}
	if err := Decode(text, f); err != nil {
		return nil, nil, err
	}
	return f, unknown, f.complete(vhost)
}

func (f *File) complete(vhost string) (err error) {
	need := func(ok bool, section string, i int, what string) {
		if !ok && err == nil {
			err = invalid("entry %d of %s needs %s", i+1, section, what)
		}
	}
	var source string
	place := func(in *string, section string, i int) {
		source = cmp.Or(source, *in)
		need(vhost == "" || *in == "" || *in == source, section, i, "the same vhost as the others, to go into one")
		*in = cmp.Or(vhost, *in, f.OriginalVHost)
		need(*in != "", section, i, "a vhost; or import the file into one virtual host")
	}
	for i, v := range f.VHosts {
		need(v.Name != "", "vhosts", i, "a name")
	}
	for i, u := range f.Users {
		need(u.Name != "", "users", i, "a name")
	}
	for i, p := range f.Permissions {
		need(p.User != "" && p.VHost != "", "permissions", i, "a user and a vhost")
	}
	for i, p := range f.Topics {
		need(p.User != "" && p.VHost != "", "topic_permissions", i, "a user and a vhost")
	}
	for i, p := range f.Policies {
		need(p.Name != "" && p.Pattern != nil, "policies", i, "a name and a pattern")
		place(&f.Policies[i].VHost, "policies", i)
	}
	for i, e := range f.Exchanges {
		need(e.Type != "", "exchanges", i, "a type")
		place(&f.Exchanges[i].VHost, "exchanges", i)
	}
	for i, q := range f.Queues {
		need(q.Name != "", "queues", i, "a name")
		place(&f.Queues[i].VHost, "queues", i)
	}
	for i, b := range f.Bindings {
		need(b.Destination != "" && (b.DestinationType == kindQueue || b.DestinationType == kindExchange), "bindings", i,
			"a destination, and the destination_type queue or exchange")
		place(&f.Bindings[i].VHost, "bindings", i)
	}
	malformed := f.expandParameters(place)
	return cmp.Or(err, malformed)
}
