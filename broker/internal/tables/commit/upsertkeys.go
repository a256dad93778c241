package commit

// Two keys are the same if their IDs are. A key has no ID if it was not decoded, if an older broker has converted it,
// or if the table lacks the column. Once a table has such a key, equal bytes count too. That is exact only while each
// key has one spelling, so the table warns when its census shows that there may be more.

import (
	"reflect"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/keyid"
	"github.com/flotilla-log/flotilla/broker/internal/tables/upsert"
)

// keyProgress is what an upsert table knows about its keys. The zero value claims nothing.
type keyProgress struct {
	keyid.Census
	// Identified is set if each key that could be decoded has had an ID, since the table was created.
	Identified bool `json:"identified,omitempty"`
	// Audited is set if the census has the spellings of all rows. See upsertaudit.go.
	Audited bool `json:"audited,omitempty"`
	// Column is the field ID that flotilla.key_id had in the last search.
	Column int `json:"column,omitempty"`
	// Doubted is set once misfits have followed keys that relied on their foreign schemas.
	Doubted bool `json:"doubted,omitempty"`

	// unstored is set until the cluster has the feature level of Source.KeyIDs.
	unstored bool
}

// IsZero tells the JSON encoder to leave k out.
func (k keyProgress) IsZero() bool { return k.unstored || reflect.ValueOf(k).IsZero() }

// recallKeys completes a progress that could not store its keys. A new committer finds them again by an audit.
func (c *committer) recallKeys() {
	if u := c.progress.Upsert; u != nil && u.Keys.IsZero() {
		u.Keys = c.unstoredKeys
		u.Keys.unstored = !c.src.KeyIDs
	}
}

// rememberKeys takes a progress that is about to be committed.
func (c *committer) rememberKeys(p *progress) {
	c.unstoredKeys = keyProgress{}
	if p.Upsert != nil && p.Upsert.Keys.unstored {
		c.unstoredKeys = p.Upsert.Keys
	}
}

// useColumn notices that another program has dropped flotilla.key_id, even if it has added the column again.
func (k *keyProgress) useColumn(id int) {
	k.Identified = k.Identified && id != 0 && (k.Column == 0 || k.Column == id)
	k.Column = id
}

// acceptKeys takes a result with rows or removals.
func (u *upsertProgress) acceptKeys(result *convert.Result) {
	k := &u.Keys
	if result.Keys.Misfits > 0 && u.reliesOnForeignSchemas() {
		k.Doubted = true
	}
	firstSchema := len(k.Shapes) == 0 && len(result.Keys.Shapes) > 0
	k.Add(result.Keys)
	k.Identified = k.Identified && result.KeyIDs
	if !result.KeysCounted || firstSchema && k.Undecoded {
		k.Audited = false
	}
}

func (k *keyProgress) allHaveIDs() bool { return k.Identified && !k.Undecoded }

// reliesOnForeignSchemas reports whether only such schemas can tell which keys are equal.
func (u *upsertProgress) reliesOnForeignSchemas() bool {
	return u.Keys.Foreign > u.Keys.Misfits && (len(u.UnknownKeyIDs) > 1 || u.Keys.Respelled())
}

// comparison trusts foreign schemas only while there is no misfit. Otherwise two numbers could pass for one key.
func (k *keyProgress) comparison() upsert.Comparison {
	switch {
	case k.Column == 0, len(k.Shapes) == 0, k.Foreign > 0 && (k.Misfits > 0 || !k.Identified):
		return upsert.ByBytes
	case k.allHaveIDs() && (len(k.Assumed) <= 1 || len(k.Scales) > 1 && len(k.Shapes) == 1):
		return upsert.ByID
	}
	return upsert.ByEither
}

// keyDoubt says why records with equal keys may not have been recognized as such, or returns "".
func (u *upsertProgress) keyDoubt() string {
	const changed = "the schema of the keys has changed, so a key may have a row for each schema"
	const respelled = "so a key may have a row for each spelling or schema ID"
	const rebuild = "; to rebuild the table, delete it, but only if the log still has the latest record of each key"
	k := &u.Keys
	// Keys that name no schema keep their bytes when their subject changes.
	sameBytes := len(u.KeySchemas)+len(u.UnknownKeyIDs) == 0 && !k.Respelled()
	switch {
	case len(k.Shapes) > 1 && !k.Accidental() && !sameBytes, len(k.Scales) > 1:
		return changed
	case k.MixedStrings():
		return "strings in the keys have timestamps or JSON in several spellings, and their schema does not name " +
			"these types, so a key may have a row for each spelling"
	case k.allHaveIDs():
	case !u.keysComparable():
		return changed
	case u.UnmatchedKeys:
		return "the schema of some keys was unknown, so a key may have a row for each schema ID"
	case k.Null:
		return "records whose keys decode to null have replaced one another" + rebuild
	case !k.Respelled() && !u.reliesOnForeignSchemas() && !k.Doubted:
	case len(k.Shapes) == 0:
		return "keys with timestamps had no known schema, and were compared by their bytes, so a key may have a row " +
			"for each spelling; register the schema in the subject TOPIC-key" + rebuild
	case k.Identified:
		return "some keys had no known schema or did not match it, and were compared by their bytes, " + respelled
	default:
		return "the table has rows from a release that compared keys by their bytes, " + respelled + rebuild
	}
	return ""
}

// conflictCause continues the warning of a conflict.
func (u *upsertProgress) conflictCause() string {
	if u.Keys.Respelled() || len(u.KeySchemas) > 1 || u.Keys.allHaveIDs() && len(u.UnknownKeyIDs) > 1 {
		return "; producers partition by a key's bytes, which change with its spelling or its schema ID"
	}
	return ""
}

// uncompared says which error rows a later record may have missed. u must have the findings of the survey.
func (u *upsertProgress) uncompared() convert.Uncompared {
	switch k := &u.Keys; {
	case k.MixedStrings():
		return convert.AllKeys
	case u.keyDoubt() == "" || k.allHaveIDs():
		return convert.NoKeys
	case k.UndecodedRemoval || !k.Identified || k.Foreign > 0:
		return convert.AllKeys
	}
	return convert.UndecodedKeys
}
