package copier

import (
	"crypto/sha256"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// The digests of shared definitions are stored in entries of the kind registry.Copies. This is a stored format:
//
//	VHost        the default virtual host of the definitions' tenant
//	Name         the mirror
//	Destination  the ID of its source cluster
//	RoutingKey   the first byte of each digest modulo recordsPerTenant, in decimal
//	Value        the digests, in ascending order

// recordsPerTenant spreads the digests, so that a change rewrites about 50 KB at most.
const recordsPerTenant = 32

// digest identifies a portable entry with its contents. It is a stored format.
type digest [16]byte

func digestOf(portable registry.Entry) digest { return sum(putEntry(nil, portable)) }

func sum(b []byte) digest {
	hash := sha256.Sum256(b)
	return digest(hash[:])
}

func digestsIn(record *registry.Entry) iter.Seq[digest] {
	return func(yield func(digest) bool) {
		for chunk := range slices.Chunk([]byte(record.Value), len(digest{})) {
			if len(chunk) == len(digest{}) && !yield(digest(chunk)) {
				return
			}
		}
	}
}

// recorded returns the digests in the selected records.
func (v *view) recorded(selected func(link, clusterID string) bool) map[digest]bool {
	out := map[digest]bool{}
	for _, record := range v.records {
		if selected(record.Name, record.Destination) {
			for d := range digestsIn(record) {
				out[d] = true
			}
		}
	}
	return out
}

// copiesOf returns the digests that a mirror has recorded.
//
// A mirror that is pointed at a restored source gets another cluster ID. So does a new mirror with the name of an old
// one, whose copies have long become this cluster's own. Only the first still has the queues of the earlier records.
func (v *view) copiesOf(m *metadata.Mirror) map[digest]bool {
	earlier := v.recorded(func(link, clusterID string) bool { return link == m.Name && clusterID != m.SourceClusterID })
	repointed := slices.ContainsFunc(v.definitions, func(d *definition) bool { return earlier[d.digest] && d.follows(m) })
	return v.recorded(func(link, clusterID string) bool {
		return link == m.Name && (clusterID == m.SourceClusterID || repointed)
	})
}

// encodeRecords returns the values of a mirror's records.
func encodeRecords(link *metadata.Mirror, shared map[digest]tenancy.Key) map[registry.Key]string {
	lists := map[registry.Key][]string{}
	for d, tenant := range shared {
		k := registry.Key{Kind: registry.Copies, VHost: tenant.Qualify(mq.DefaultVHost), Name: link.Name,
			Destination: link.SourceClusterID, RoutingKey: strconv.Itoa(int(d[0] % recordsPerTenant))}
		lists[k] = append(lists[k], string(d[:]))
	}
	values := map[registry.Key]string{}
	for k, list := range lists {
		slices.Sort(list)
		values[k] = strings.Join(list, "")
	}
	return values
}

// recordChanges returns the writes that make a mirror's records list the shared definitions.
//
// Once those are stored, it returns the removals of obsolete records. These include the records of deleted mirrors from
// the same source, whose tombstones are not needed when this cluster follows that source again.
func (v *view) recordChanges(link *metadata.Mirror, shared map[digest]tenancy.Key) []write {
	var stores, removals []write
	values := encodeRecords(link, shared)
	for _, old := range v.records {
		value, wanted := values[old.Key]
		abandoned := old.Destination == link.SourceClusterID && v.state.Mirrors[old.Name] == nil
		if wanted && value == old.Value {
			delete(values, old.Key)
		} else if !wanted && (old.Name == link.Name || abandoned) {
			removals = append(removals, write{Entry: *old, remove: true})
		}
	}
	for k, value := range values {
		stores = append(stores, write{Entry: registry.Entry{Key: k, Value: value}})
	}
	if len(stores) > 0 {
		return stores
	}
	return removals
}
