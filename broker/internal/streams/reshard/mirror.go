package reshard

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A mirror copies the table of a stream as it is, also while a change is pending or a closed shard has not been copied
// to its end. Otherwise a failover would hide the records of the children. The controller changes no table of a
// read-only topic. After the promotion it adopts the table, and then continues with what is pending.

// streamsPerFetch bounds the topics of one request.
const streamsPerFetch = 2000

// Copier implements module.Copier. A request maps names to the digests of the target's tables. The reply has the tables
// that differ.
type Copier struct{ Route *route.Router }

type exportedTables struct {
	Tables map[string]*shard.Table
	More   bool
}

// Name implements module.Copier.
func (Copier) Name() string { return "kinesis/1" }

func digestOf(t *shard.Table) uint64 {
	b, _ := json.Marshal(t) // all fields can be encoded
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}

// Export implements module.Copier. Whoever may read a stream may list its shards.
func (Copier) Export(_ context.Context, e module.Export) ([]byte, error) {
	const shardBytes = 256
	var have map[string]uint64
	if err := json.Unmarshal(e.Request, &have); err != nil {
		return nil, api.Errorf(api.CodeInvalidRequest, "the request for shards is malformed")
	}
	out, size := exportedTables{Tables: map[string]*shard.Table{}}, 0
	for _, t := range e.Topics {
		if t.Shards == nil {
			continue
		}
		table := *t.Shards
		table.Copied = true
		if digestOf(&table) == have[t.Name] {
			continue
		}
		if size >= module.ExportPageBytes {
			out.More = true
			break
		}
		out.Tables[t.Name] = &table
		size += shardBytes * (len(table.Shards) + len(table.Pending))
	}
	return json.Marshal(out)
}

// Follow implements module.Copier.
func (c Copier) Follow(ctx context.Context, r module.Round) (failed error) {
	for topics := range slices.Chunk(r.Topics(), streamsPerFetch) {
		for len(topics) > 0 {
			reply, err := fetchTables(ctx, r, topics)
			if err != nil {
				return err
			}
			var rest []*metadata.Topic
			for _, t := range topics {
				if table := reply.Tables[t.Name]; table != nil {
					failed = cmp.Or(failed, c.store(ctx, r, t, table))
				} else {
					rest = append(rest, t)
				}
			}
			if !reply.More || len(rest) == len(topics) {
				break
			}
			topics = rest
		}
	}
	return failed
}

func fetchTables(ctx context.Context, r module.Round, topics []*metadata.Topic) (reply exportedTables, _ error) {
	have := map[string]uint64{}
	for _, t := range topics {
		if t.Shards != nil {
			have[t.Name] = digestOf(t.Shards)
		}
	}
	request, _ := json.Marshal(have) // all fields can be encoded
	b, err := r.Fetch(ctx, topics, request)
	if err == nil {
		err = json.Unmarshal(b, &reply)
	}
	return reply, err
}

func (c Copier) store(ctx context.Context, r module.Round, t *metadata.Topic, table *shard.Table) error {
	if err := table.Check(shard.PartitionsMax); err != nil {
		r.Lose("the shards of the Kinesis stream %q, because %v", t.Name, err)
		return nil
	}
	if !reaches(r, t, table) {
		if r.Final() {
			return fmt.Errorf("stream %q has not been copied up to its open shards", t.Name)
		}
		r.Warn("the newest shards of stream %q are not copied yet, because its partitions lag", t.Name)
		return nil
	}
	table.Copied = true
	link := r.Link()
	return c.Route.Change(ctx, &metadata.SetShards{ID: t.ID, Table: *table, Grow: metadata.GrowTopic{Name: t.Name},
		Link: link.Name, LinkRevision: link.Revision})
}

// reaches reports whether a mirror has the partitions of a table, and the offsets at which its open shards begin. A
// record that is put before such an offset after a failover would belong to no shard.
func reaches(r module.Round, t *metadata.Topic, table *shard.Table) bool {
	if table.Check(len(t.Partitions)) != nil {
		return false
	}
	return !slices.ContainsFunc(slices.Concat(table.Shards, table.Pending), func(s shard.Shard) bool {
		end, _ := r.End(api.TopicPartition{Topic: t.Name, Partition: s.Partition})
		return !s.Closed && s.Start > end
	})
}

// sharesOffsets reports whether each offset of a topic means the same in the other cluster of its mirror. After a
// failover that is not so: the source may have used offsets that this cluster uses again.
func (e *Engine) sharesOffsets(t *metadata.Topic) bool {
	if t.Mirror == nil {
		return false
	}
	link := e.route.Metadata.Latest().Mirrors[t.Mirror.Link]
	switchedOver := link != nil && link.Attempt != 0
	return t.ReadOnly() || switchedOver
}

// adopt seals and opens the partitions of a promoted mirror as its table says. It can be repeated.
func (e *Engine) adopt(ctx context.Context, t *metadata.Topic) error {
	var targets []epochTarget
	for p, epoch := range t.Shards.Epochs() {
		targets = append(targets, epochTarget{p, epoch})
	}
	slices.SortFunc(targets, func(a, b epochTarget) int { return cmp.Compare(a.partition, b.partition) })
	found, err := e.raiseAll(ctx, t, targets)
	if err != nil {
		return err
	}
	ends := map[int32]record.Offset{}
	for i, target := range targets {
		ends[target.partition] = found[i]
	}
	for _, s := range t.Shards.Spares {
		if ends[s.Partition] > s.End {
			e.route.Logger.Warn("a failover has lost the shard of some records; read them with a Kafka client",
				"topic", t.Name, "partition", s.Partition, "offset", s.End)
		}
	}
	return e.route.Change(ctx, setShards(t, t.Shards.Adopt(ends)))
}
