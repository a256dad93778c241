package evolution

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/proto/schema"
)

var chains = flag.Uint64("chains", 60, "the number of chains of schema changes in each format")

// TestValuesStayInTheirColumns writes the records of a chain of schemas, each backward or forward compatible
// with its predecessor. A record is an error row only for a reason that the manual lists and a change explains.
// Otherwise:
//
//  1. The row has each value of the record, under the names that the record's schema gives it, and no other value.
//  2. Each value is in the column that had the first value of its field, and in no column of another field.
//  3. Merging the files under the last schema changes no row.
//
// An error row that only lacks a value in an earlier column still meets the first rule.
// The name of a subtest is its seed.
func TestValuesStayInTheirColumns(t *testing.T) {
	for _, format := range []schema.Type{schema.Avro, schema.Protobuf, schema.JSON} {
		rows, errorRows := 0, 0
		for seed := range *chains {
			t.Run(fmt.Sprint(format, "/", seed), func(t *testing.T) {
				c := chain{table: newTable(t), g: &generator{Rand: rand.New(rand.NewPCG(seed, 0))}, homes: map[string]home{},
					owners: map[string]string{}}
				c.generate(format, [][]string{harmless, allChanges, allChanges}[seed%3])
				c.run()
				rows += len(c.rows)
				errorRows += c.errorRows
			})
		}
		t.Logf("%s: %d of %d rows are error rows", format, errorRows, rows)
		if rows > 1000 && errorRows > rows/3 {
			t.Error("too few values were compared")
		}
	}
}

type chain struct {
	*table
	g      *generator
	models []*model
	// upgraded is set if the previous release writes the first file.
	upgraded bool

	homes     map[string]home
	owners    map[string]string // the leaf.byID of each cell.path
	rows      []row
	errorRows int
}

// home is the column that had the first value of a field, and the version that wrote it.
type home struct {
	column  string
	version int
}

func compatible(a, b *schema.Schema) bool {
	return len(schema.CheckLenient(a, b)) == 0 || len(schema.CheckLenient(b, a)) == 0
}

func (c *chain) generate(format schema.Type, changes []string) {
	for len(c.models) < 8 {
		last := len(c.models) - 1
		if last < 0 {
			c.g.start(format)
		} else {
			c.g.model = sent(c.t, c.models[last])
			c.g.change(pick(c.g, changes))
		}
		text := c.g.text()
		if last >= 0 && text == c.models[last].text() {
			continue
		}
		s, err := schema.Parse(format, text, nil)
		if err == nil && s.Conforms() == nil && (last < 0 || compatible(s, c.versions[last])) {
			c.models, c.versions = append(c.models, c.g.model), append(c.versions, s)
		}
	}
}

func (c *chain) run() {
	order := c.g.Perm(len(c.models))
	if c.g.IntN(3) > 0 {
		slices.Sort(order)
	}
	c.upgraded = c.g.IntN(4) == 0
	for i, version := range append(order, order[0], pick(c.g, order)) {
		c.writeVersion(version, i > 0 || !c.upgraded)
	}
	merged, err := datafile.Merge(c.t.Context(), c.config(), c.written)
	check(c.t, err)
	same := func(a, b row) bool { return a.err == b.err && slices.Equal(c.cells(a, false), c.cells(b, false)) }
	if !slices.EqualFunc(c.read(merged), c.rows, same) {
		c.t.Error("merging has changed the rows")
	}
}

func (c *chain) writeVersion(version int, annotated bool) {
	c.g.model = c.models[version]
	c.t.Logf("version %d, annotated %t: %s", version, annotated, c.g.text())
	samples, values := make([]sample, 4), make([]string, 4)
	for i := range samples {
		samples[i].generator = c.g
		values[i] = marshal(samples[i].value(&node{Kind: "record"}, leaf{}))
	}
	for i, r := range c.write(c.versions[version], annotated, values...) {
		c.rows = append(c.rows, r)
		explains := func(reason string) bool { return strings.Contains(r.err, reason) }
		if r.err != "" {
			c.errorRows++
			if annotated && !slices.ContainsFunc(c.models[len(c.models)-1].Reasons, explains) {
				c.t.Fatalf("no change explains the error of %s: %s", values[i], r.err)
			}
			if !strings.Contains(r.err, columns.ErrIncomplete.Error()) {
				continue
			}
		}
		if err := c.compare(version, samples[i].leaves, c.cells(r, true), r.err == ""); err != nil {
			c.t.Fatalf("%v\nrecord: %s\nrow: %s", err, values[i], c.outcome(r))
		}
	}
}

func (c *chain) compare(version int, leaves []leaf, cells []cell, complete bool) error {
	for _, found := range cells {
		if !slices.ContainsFunc(leaves, func(l leaf) bool { return slices.Contains(l.texts, found.text) }) {
			return fmt.Errorf("the record does not have %+v", found)
		}
	}
	for _, l := range leaves {
		copies := slices.DeleteFunc(slices.Clone(cells), func(c cell) bool { return !slices.Contains(l.texts, c.text) })
		own := slices.IndexFunc(copies, func(c cell) bool { return c.path == l.path })
		if own < 0 {
			return fmt.Errorf("the row does not have %+v", l)
		}
		if err := c.checkOwners(l, copies); err != nil {
			return err
		}
		if !complete {
			continue
		}
		for _, key := range []string{l.byName, l.byID} {
			h, known := c.homes[key]
			if !known && !isUndeclared(copies[own]) {
				c.homes[key] = home{copies[own].column, version}
			}
			atHome := slices.ContainsFunc(copies, func(c cell) bool { return c.column == h.column })
			if known && !atHome && !c.mayLeave(l, h, copies, key == l.byID, version) {
				return fmt.Errorf("%+v has left the column %s", l, h.column)
			}
		}
	}
	return nil
}

func isUndeclared(c cell) bool { return strings.HasSuffix(c.column, "_other") }

// mayLeave has the cases in which nothing connects a value with the column h.
func (c *chain) mayLeave(l leaf, h home, copies []cell, byID bool, version int) bool {
	switch c.g.Format {
	case schema.Protobuf: // The columns of the previous release have no numbers.
		return byID && c.upgraded
	case schema.Avro: // A schema has no aliases for later names.
		return byID && version < h.version || isInOtherBranch(l, h, copies)
	}
	return false
}

var (
	integerBranch  = regexp.MustCompile(`\.(int|long)$`)
	floatingBranch = regexp.MustCompile(`\.(float|double)$`)
)

// isInOtherBranch reports whether a fraction is in its own branch of the union whose integers h has.
func isInOtherBranch(l leaf, h home, copies []cell) bool {
	union := integerBranch.ReplaceAllString(h.column, ".")
	return strings.HasSuffix(l.texts[0], ".5") && slices.ContainsFunc(copies, func(c cell) bool {
		return floatingBranch.ReplaceAllString(c.column, ".") == union
	})
}

// checkOwners refuses a value at the path of another Protobuf field. Only harmless changes keep the IDs of fields, and
// booleans and enums have no unique text.
func (c *chain) checkOwners(l leaf, copies []cell) error {
	unique := l.texts[0] != "true" && !strings.HasPrefix(l.texts[0], "S")
	if c.g.Format != schema.Protobuf || len(c.models[len(c.models)-1].Reasons) > 0 || !unique {
		return nil
	}
	for _, found := range copies {
		if owner, known := c.owners[found.path]; known && owner != l.byID {
			return fmt.Errorf("%+v is in the column %s of another field", l, found.column)
		}
		c.owners[found.path] = l.byID
	}
	return nil
}
