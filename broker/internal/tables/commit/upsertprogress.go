package commit

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/upsert"
)

// upsertProgress is the part of ProgressProperty that makes a table an upsert table. Copies share its slices, so these
// are replaced and never changed.
type upsertProgress struct {
	// Partitions is the topic's number of partitions when the table got its first record.
	Partitions int `json:"partitions"`
	// Deleted counts the rows that records have replaced or removed.
	Deleted    int64               `json:"deleted,omitempty"`
	KeySchemas []convert.KeySchema `json:"key_schemas,omitempty"`
	Removals   []removalFile       `json:"removals,omitempty"`
	// UnknownKeyIDs is that of convert.Result. It is kept until a key has a schema, since keys may only look like IDs.
	UnknownKeyIDs [][]byte    `json:"unknown_key_ids,omitempty"`
	Keys          keyProgress `json:"keys,omitzero"`
	// CaughtUp is set once a commit has had all partitions to their ends. Later records wait for it uncompacted.
	CaughtUp bool `json:"caught_up,omitempty"`

	// Conflict is the first that the table has met.
	Conflict *upsert.Conflict `json:"conflict,omitempty"`
	// Unreadable is set once the keys of a batch were unknown.
	Unreadable bool `json:"unreadable,omitempty"`
	// UnmatchedKeys is set once keys with an unknown schema ID could not be compared with those of another ID.
	UnmatchedKeys bool `json:"unmatched_keys,omitempty"`
	// Compacted is set if compaction has nevertheless removed records that the table lacked.
	Compacted bool `json:"compacted,omitempty"`
	// PartlyTruncated is set once a record has truncated one of several partitions.
	PartlyTruncated bool `json:"partly_truncated,omitempty"`
}

func (u *upsertProgress) valid() bool {
	impossible := func(f removalFile) bool { return f.Rows < 0 || f.Rows > datafile.RowsMax }
	return u.Partitions > 0 && u.Deleted >= 0 && !slices.ContainsFunc(u.Removals, impossible)
}

// addKeySchemas takes the schemas and the unknown IDs of some keys. An unknown ID does no harm if it has been the only
// one until its schema is found.
func (u *upsertProgress) addKeySchemas(schemas []convert.KeySchema, unknownIDs [][]byte) {
	several := len(u.UnknownKeyIDs) > 1
	for _, s := range schemas {
		u.KeySchemas = convert.AddKeySchema(u.KeySchemas, s)
	}
	if len(u.KeySchemas) == 0 {
		for _, id := range unknownIDs {
			u.UnknownKeyIDs = convert.AddUnknownKeyID(u.UnknownKeyIDs, id)
		}
		return
	}
	lacking := slices.ContainsFunc(slices.Concat(u.UnknownKeyIDs, unknownIDs), u.lacksKeyID)
	u.UnmatchedKeys = u.UnmatchedKeys || several || lacking
	u.UnknownKeyIDs = nil
}

func (u *upsertProgress) lacksKeyID(id []byte) bool {
	return !slices.ContainsFunc(u.KeySchemas, func(s convert.KeySchema) bool { return bytes.HasPrefix(s.Prefix, id) })
}

// aliases groups the prefixes of the key schemas by their encodings.
func (u *upsertProgress) aliases() upsert.Aliases {
	var groups upsert.Aliases
	var encodings []string
	var taken [][]byte
	for _, s := range u.KeySchemas {
		overlaps := func(p []byte) bool { return bytes.HasPrefix(p, s.Prefix) || bytes.HasPrefix(s.Prefix, p) }
		if len(s.Prefix) == 0 || slices.ContainsFunc(taken, overlaps) {
			continue
		}
		taken = append(taken, s.Prefix)
		if i := slices.Index(encodings, s.Encoding); i >= 0 {
			groups[i] = append(groups[i], s.Prefix)
			continue
		}
		encodings = append(encodings, s.Encoding)
		groups = append(groups, [][]byte{s.Prefix})
	}
	return slices.DeleteFunc(groups, func(group [][]byte) bool { return len(group) == 1 })
}

// keysComparable reports whether equal keys of all schemas so far are known to be equal.
func (u *upsertProgress) keysComparable() bool {
	count, groups := len(u.KeySchemas), u.aliases()
	return count <= 1 || count <= convert.KeySchemasMax && len(groups) == 1 && len(groups[0]) == count
}

// doubt says why an upsert table may have rows that are not the latest of their keys, or returns "". It names no key,
// because its reader may have no permission to read the topic.
func (p *progress) doubt(partitions int) string {
	if p.Upsert == nil {
		return ""
	}
	causes := []string{p.orderDoubt(partitions), p.Upsert.keyDoubt(), p.lossDoubt()}
	return strings.Join(slices.DeleteFunc(causes, func(cause string) bool { return cause == "" }), "; also, ")
}

func (p *progress) orderDoubt(partitions int) string {
	switch u := p.Upsert; {
	case u.Conflict != nil:
		a, b := u.Conflict[0], u.Conflict[1]
		return fmt.Sprintf("offset %d of partition %d and offset %d of partition %d have the same key, so their "+
			"order is unknown; such a key keeps a row for each partition",
			a.Offset, a.Partition, b.Offset, b.Partition) + u.conflictCause()
	case partitions > u.Partitions && p.hasRecords():
		return fmt.Sprintf("the topic has grown from %d to %d partitions, so the order of a key's records is unknown "+
			"if the key has moved; such a key keeps a row for each partition", u.Partitions, partitions)
	}
	return ""
}

func (p *progress) lossDoubt() string {
	switch u := p.Upsert; {
	case u.PartlyTruncated:
		return "a truncation has removed only the rows of its own partition, because its order in the others is unknown"
	case p.Missed > 0:
		return "records were deleted before the table had them, so their keys may have kept earlier rows"
	case u.Unreadable:
		return "a batch could not be read, so its keys may have kept earlier rows"
	case u.Compacted:
		return "records were compacted before the table had them, so the keys of tombstones may have kept their rows"
	}
	return ""
}

func (p *progress) hasRecords() bool {
	return slices.ContainsFunc(p.Positions, func(at position) bool { return at.Last != nil })
}

// describeUpserts completes the published progress. Its warnings last, so they go before the others and hide none.
func (c *committer) describeUpserts(p *Progress) {
	warn := func(text string) {
		if p.Warning != "" {
			text += "; also, " + p.Warning
		}
		p.Warning = text
	}
	const remedy = ", as it was created: to apply " + settings.UpsertKey +
		"=%t, delete the table, so that a new one begins"
	u, wanted := c.progress.Upsert, c.src.Settings.Upsert
	if u == nil {
		if wanted {
			warn(fmt.Sprintf("the table stays append-only"+remedy, wanted))
		}
		return
	}
	if !wanted {
		warn(fmt.Sprintf("the table keeps one row per key"+remedy, wanted))
	}
	if c.auditNeeded() && c.audit.problem.text != "" {
		warn("the spellings of the table's keys could not be checked: " + c.audit.problem.text)
	}
	doubt := c.progress.doubt(len(c.src.Leaders))
	if doubt != "" {
		warn("rows may be out of date: " + doubt)
	}
	p.Rows = max(p.Rows-u.Deleted, 0)
	p.Upserts = &Upserts{Deleted: u.Deleted, Uncertain: doubt != ""}
}
