package httpapi

import (
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/replay"
)

// isExported recognises a record of 'flotilla consume -o json' or 'kcat -J', by fields that other records may not have.
func (it *item) isExported() bool {
	has := func(quoted string) bool {
		return slices.ContainsFunc(it.members, func(m member) bool { return string(m.name) == quoted })
	}
	return has(`"timestampMs"`) || has(`"topic"`) && has(`"offset"`)
}

// addExported keeps the record's partition only if the request asks for that.
func (p *bulk) addExported(it *item, now int64) error {
	if len(it.members) > membersMax {
		return invalid("", "has more than %d fields", membersMax)
	}
	for _, m := range it.members {
		if _, err := parseItem(m.value); err != nil { // it bounds the headers, before they take memory
			return problemOf(err).in(string(unquote(m.name)))
		}
	}
	in, err := replay.Parse(it.raw, now)
	partition := in.Partition
	switch {
	case err != nil:
		return invalid("", "%v (to store each line as it is, use ?format=values)", err)
	case !p.keepPartitions:
		partition = partitionFor(p.fixed, in.Record.Key, &p.topic, p.keyless)
	case partition < 0 || int(partition) >= len(p.open):
		return invalid("partition", "must be from 0 to %d with keep_partitions", len(p.open)-1)
	case p.fixed >= 0 && int64(partition) != p.fixed:
		return invalid("partition", "differs from the partition in the URL")
	}
	p.warnAbout(&in, partition, now)
	err = p.add(it, int64(partition), in.Record)
	if err != nil && p.expected == nil {
		return p.addCompressed(it, partition, in.Record)
	}
	return err
}

func (p *bulk) warnAbout(in *replay.Imported, partition int32, now int64) {
	w := &p.warnings
	w.noteTime(in.Record.Timestamp, now)
	w.noteUnit(in.TimeWarning)
	if in.KeyDecoded != nil || in.ValueDecoded != nil {
		w.decoded = "keyDecoded and valueDecoded are ignored, so edits of them are not stored"
	}
	if w.moved != "" || p.fixed >= 0 {
		return
	}
	if moved := in.MoveWarning(p.topic.Name, partition); moved != "" {
		w.moved = moved + ": use keep_partitions=true"
	}
}

// addCompressed gives a record that is too large a batch of its own. Its first producer may have compressed it too.
func (p *bulk) addCompressed(it *item, partition int32, r record.Record) error {
	compression := replay.CompressionToFit(r, p.limit)
	if compression == record.None {
		return recordTooLarge(p.limit)
	}
	b := &batch{partition: partition, indexes: []int32{int32(it.index)},
		builder: record.NewBuilder(record.BuilderOptions{Compression: compression})}
	p.open[partition] = nil
	p.batches = append(p.batches, b)
	p.starts = append(p.starts, int32(it.at))
	return b.builder.Append(r)
}
