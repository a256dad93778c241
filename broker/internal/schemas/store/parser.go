package store

import (
	"context"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/proto/schema"
)

const (
	// maxParsedBytes limits the text, including dependencies, of the schemas that a broker keeps in parsed form.
	maxParsedBytes = 16 << 20
	// maxParsing limits the schemas that a broker parses or compares at once.
	maxParsing = 4
)

// parser runs the schema libraries and caches their results. A full cache evicts at random.
type parser struct {
	running chan struct{}

	mu     sync.RWMutex
	parsed map[fingerprint]parsed
	bytes  int
}

type parsed struct {
	schema *schema.Schema
	bytes  int
}

func newParser() *parser {
	return &parser{running: make(chan struct{}, maxParsing), parsed: map[fingerprint]parsed{}}
}

func (p *parser) run(ctx context.Context, f func() error) error {
	select {
	case p.running <- struct{}{}:
		defer func() { <-p.running }()
		return f()
	case <-ctx.Done():
		return service.TimedOut(ctx)
	}
}

func (p *parser) cached(key fingerprint) *schema.Schema {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.parsed[key].schema
}

func (p *parser) parse(
	ctx context.Context, key fingerprint, s schemas.Schema, dependencies []schemas.Dependency,
) (*schema.Schema, error) {
	out := parsed{p.cached(key), len(s.Text) + 1<<10}
	if out.schema != nil {
		return out.schema, nil
	}
	references := make([]schema.Reference, len(dependencies))
	for i, d := range dependencies {
		references[i], out.bytes = schema.Reference{Name: d.Name, Text: d.Text}, out.bytes+len(d.Text)
	}
	err := p.run(ctx, func() (err error) {
		if out.schema, err = schema.Parse(schema.Type(s.Type), s.Text, references); err != nil {
			return schemas.InvalidSchema.Errorf("%v", err)
		}
		p.keep(key, out)
		return nil
	})
	return out.schema, err
}

func (p *parser) keep(key fingerprint, value parsed) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bytes += value.bytes - p.parsed[key].bytes
	delete(p.parsed, key)
	for other, old := range p.parsed {
		if p.bytes <= maxParsedBytes {
			break
		}
		p.bytes -= old.bytes
		delete(p.parsed, other)
	}
	p.parsed[key] = value
}
