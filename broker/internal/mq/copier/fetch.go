package copier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/mq/topology"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// exportBytesMax bounds the pages of one export together. A full registry and its tombstones take less.
const exportBytesMax = registry.MaxBytes + 8<<20

// export is the source's state, which the target remembers between rounds.
type export struct {
	version digest // zero if the source has changed between two pages
	items   []item
	summary
	// checked has the result of topology.CheckPortable for each item.
	checked []error
	// refused has the definitions that the registry has refused. They are not recorded before further attempts, so that
	// a lasting refusal causes no writes.
	refused map[digest]bool
}

func (c *Copier) coveredTenants(r module.Round) []tenancy.Key {
	keys := []tenancy.Key{tenancy.Default}
	for _, t := range c.metadata().Tenants {
		keys = append(keys, t.Key)
	}
	return slices.DeleteFunc(keys, func(k tenancy.Key) bool { return !r.CopiesTenant(k) })
}

// fetch returns the source's current export. It reads the definitions only if they have changed.
func (c *Copier) fetch(ctx context.Context, r module.Round) (*export, error) {
	req := request{tenants: c.coveredTenants(r)}
	known, _ := r.Recall().(*export)
	if known != nil {
		req.known = known.version
	}
	p, size, err := fetchPage(ctx, r, req)
	if err != nil {
		return nil, err
	}
	if p.version == req.known && known != nil {
		return known, nil
	}
	x := &export{version: p.version, items: p.items, refused: map[digest]bool{}}
	for total := size; p.more; total += size {
		if total > exportBytesMax || len(x.items) >= registry.MaxEntries {
			return nil, errors.New("the source exports more definitions than a registry can hold")
		}
		p, size, err = fetchPage(ctx, r, request{tenants: req.tenants, after: x.items[len(x.items)-1].Key})
		if err != nil {
			return nil, err
		}
		if p.version != x.version {
			x.version = digest{}
		}
		x.items = append(x.items, p.items...)
	}
	if x.version == (digest{}) && r.Final() {
		return nil, errors.New("the source's definitions have changed while they were read")
	}
	x.summary = p.summary
	for _, it := range x.items {
		x.checked = append(x.checked, topology.CheckPortable(it.Entry))
	}
	r.Remember(x)
	return x, nil
}

func fetchPage(ctx context.Context, r module.Round, req request) (_ page, size int, _ error) {
	reply, err := r.Fetch(ctx, r.Topics(), req.encode())
	if err != nil {
		return page{}, 0, err
	}
	p, err := parsePage(reply, req.after)
	if err == nil && p.version == (digest{}) {
		err = errors.New("a page has no version")
	}
	if err != nil {
		return page{}, 0, fmt.Errorf("the source's definitions: %w", err)
	}
	return p, len(reply), nil
}

// confirmed returns those removals whose probes the source affirms.
func confirmed(ctx context.Context, r module.Round, removals []write) ([]write, error) {
	affirmed := map[probe]bool{}
	var probes []probe
	for _, w := range removals {
		for _, p := range w.probes {
			if _, listed := affirmed[p]; !listed {
				affirmed[p] = false
				probes = append(probes, p)
			}
		}
	}
	for chunk := range slices.Chunk(probes, probesMax) {
		reply, err := r.Fetch(ctx, nil, request{probes: chunk}.encode())
		if err != nil {
			return nil, err
		}
		answers, err := parseAnswers(reply, len(chunk))
		if err != nil {
			return nil, fmt.Errorf("the source's deleted definitions: %w", err)
		}
		for i, p := range chunk {
			affirmed[p] = answers[i]
		}
	}
	denied := func(p probe) bool { return !affirmed[p] }
	return slices.DeleteFunc(removals, func(w write) bool { return slices.ContainsFunc(w.probes, denied) }), nil
}
