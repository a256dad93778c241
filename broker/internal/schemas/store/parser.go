package store

import (
	"context"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/proto/schema"
)

const (
	// maxParsedBytes is the default memory for the schemas that a broker keeps in parsed form.
	maxParsedBytes = 256 << 20
	// largeSchemaBytes is the text, including dependencies, above which schemas are parsed one at a time. Parsing
	// allocates several hundred times the text.
	largeSchemaBytes = 64 << 10
	// maxParsing limits the schemas that a broker parses or compares at once.
	maxParsing = 4
)

var evictedSchema = buggify.New("parsed-schemas", 8)

// parser runs the schema libraries and caches their results. A full cache evicts at random.
type parser struct {
	running, large chan struct{}
	maxBytes       int
	warning        *pool.Warning

	mu     sync.RWMutex
	parsed map[fingerprint]parsed
	bytes  int
}

type parsed struct {
	schema *schema.Schema
	bytes  int
}

func newParser() *parser {
	return &parser{running: make(chan struct{}, maxParsing), large: make(chan struct{}, 1), maxBytes: maxParsedBytes,
		parsed: map[fingerprint]parsed{}}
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
	if evictedSchema.Fires() {
		return nil
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.parsed[key].schema
}

func (p *parser) parse(
	ctx context.Context, key fingerprint, s schemas.Schema, dependencies []schemas.Dependency,
) (*schema.Schema, error) {
	out := parsed{schema: p.cached(key)}
	if out.schema != nil {
		return out.schema, nil
	}
	references := make([]schema.Reference, len(dependencies))
	text := len(s.Text)
	for i, d := range dependencies {
		text += len(d.Text)
		references[i] = schema.Reference{Name: d.Name, Text: d.Text}
	}
	if text > largeSchemaBytes {
		select {
		case p.large <- struct{}{}:
			defer func() { <-p.large }()
		case <-ctx.Done():
			return nil, service.TimedOut(ctx)
		}
	}
	err := p.run(ctx, func() (err error) {
		if out.schema, err = schema.Parse(schema.Type(s.Type), s.Text, references); err != nil {
			return schemas.InvalidSchema.Errorf("%v", err)
		}
		out.bytes = out.schema.MemoryBytes()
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
		if p.bytes <= p.maxBytes {
			break
		}
		p.warning.Log()
		p.bytes -= old.bytes
		delete(p.parsed, other)
	}
	p.parsed[key] = value
}

const parsedPool = "parsed_schemas"

// ParsedUsage describes the cache of parsed schemas.
func (r *Registry) ParsedUsage() pool.Usage {
	p := r.host.parser
	p.mu.RLock()
	defer p.mu.RUnlock()
	return pool.Usage{Name: parsedPool, Used: int64(p.bytes), Limit: int64(p.maxBytes)}
}
