package httpapi

import (
	"slices"

	"github.com/flotilla-log/flotilla/proto/replay"
)

// isExported recognises a record as 'flotilla consume -o json' prints it, by fields that other records may not have.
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
	r, partition, err := replay.ParseJSON(it.raw, now)
	switch {
	case err != nil:
		return invalid("", "%v (to store each line as it is, use ?format=values)", err)
	case !p.keepPartitions:
		return p.add(it, p.fixed, r)
	case partition < 0 || int(partition) >= len(p.open):
		return invalid("partition", "must be from 0 to %d with keep_partitions", len(p.open)-1)
	case p.fixed >= 0 && int64(partition) != p.fixed:
		return invalid("partition", "differs from the partition in the URL")
	}
	return p.add(it, int64(partition), r)
}
