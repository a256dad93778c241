package convert

import (
	"errors"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Each record can bring a schema of its own, so both the number and the memory of a call's bindings are bounded.
const (
	bindingsMax      = 256
	bindingsBytesMax = 16 << 20
)

// target is a type for the columns of the value, or with isOwn for a struct that Flotilla adds.
type target struct {
	t     *typed.Type
	own   columns.Own
	isOwn bool
}

type binding struct {
	*datafile.Binding
	err error
}

// bindings caches the results of Writer.Bind and Writer.BindOwn.
type bindings struct {
	byTarget map[target]binding
	bytes    int
}

func (bs *bindings) add(to target, b binding) {
	if bs.byTarget == nil || len(bs.byTarget) >= bindingsMax || bs.bytes >= bindingsBytesMax {
		*bs = bindings{byTarget: map[target]binding{}}
	}
	bs.byTarget[to] = b
	bs.bytes += bindingBytes(to.t)
}

// bindingBytes estimates the memory of a type with its binding.
func bindingBytes(t *typed.Type) int {
	const partBytes = 512
	if t == nil {
		return 0
	}
	n := partBytes + bindingBytes(t.Key) + bindingBytes(t.Element)
	for _, f := range t.Fields {
		n += len(f.Name) + bindingBytes(f.Type)
	}
	return n
}

// bind fails if the table can never hold a type. If it cannot yet, bind ends the range and returns nil.
func (c *call) bind(p *cursor, to target) (*datafile.Binding, error) {
	b, ok := c.bindings.byTarget[to]
	if !ok {
		b = c.newBinding(to)
		c.bindings.add(to, b)
	}
	switch {
	case b.err == nil, errors.Is(b.err, columns.ErrIncompatible):
		return b.Binding, b.err
	case errors.Is(b.err, datafile.ErrEvolve):
		p.ended = true
	default:
		p.fail(b.err)
	}
	return nil, nil
}

// newBinding also notes a type for which the table must evolve.
func (c *call) newBinding(to target) (b binding) {
	if s := to.t.Source; s != nil && s.Reused != nil { // It may ask the registry.
		c.worker.beginWait()
		defer c.worker.endWait()
	}
	if to.isOwn {
		b.Binding, b.err = c.writer.BindOwn(to.own, to.t)
	} else {
		b.Binding, b.err = c.writer.Bind(to.t)
	}
	if evolve, ok := errors.AsType[*datafile.EvolveError](b.err); ok {
		b.err = c.need(evolve.Need, b.err)
	}
	return b
}
