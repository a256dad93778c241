// Package builtin commits to the tables of the built-in catalog.
//
// A commit first writes a new metadata file, and then swaps the table's pointer to it. A failure between the two leaves
// an orphan. Nothing is deleted here, because a swap that has returned an error may still take effect.
package builtin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

const metadataFolder = "metadata"

// Pointer is the replicated URI of a table's current metadata file.
type Pointer interface {
	// Get returns the URI, or "" if there is no table. The result is current, not cached.
	Get(context.Context) (string, error)
	// Swap replaces old, where "" stands for no table. It wraps format.ErrConflict if the pointer is not old.
	Swap(ctx context.Context, old, new string) error
}

// Config has what a Catalog needs.
type Config struct {
	Pointer Pointer
	// Parent is the URI below which the table gets its location, PARENT/UUID. Load refuses a pointer to anywhere else.
	Parent string
	Open   func(location string) (format.Files, error)
	// Now defaults to time.Now.
	Now func() time.Time
}

// New returns the built-in catalog's entry for one table. It is safe for concurrent use.
func New(cfg Config) format.Catalog {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	cfg.Parent = strings.TrimSuffix(cfg.Parent, "/")
	return &catalog{cfg: cfg}
}

type catalog struct {
	cfg Config
	// last is the file that was read or committed last. It cannot become stale, because a URI is written only once.
	last atomic.Pointer[format.Table]
}

func (c *catalog) Load(ctx context.Context) (*format.Table, error) {
	uri, err := c.cfg.Pointer.Get(ctx)
	if err != nil {
		return nil, err
	}
	if uri == "" {
		return nil, format.ErrNoTable
	}
	if last := c.last.Load(); last != nil && last.MetadataLocation == uri {
		return last, nil
	}
	t, err := c.read(ctx, uri)
	if err != nil {
		return nil, err
	}
	c.last.Store(t)
	return t, nil
}

func (c *catalog) read(ctx context.Context, uri string) (*format.Table, error) {
	location, err := c.locationOf(uri)
	if err != nil {
		return nil, err
	}
	files, err := c.cfg.Open(location)
	if err != nil {
		return nil, err
	}
	data, err := format.ReadFile(ctx, files, uri, format.MetadataBytesMax)
	if err != nil {
		return nil, err
	}
	m, err := format.ParseMetadata(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", uri, err)
	}
	// Maintenance deletes files at the location, so a changed file must not lead it to another table.
	if format.Canonical(m.Location) != format.Canonical(location) {
		return nil, fmt.Errorf("%w: %s names the location %.300q", format.ErrOutside, uri, m.Location)
	}
	return &format.Table{MetadataLocation: uri, Metadata: m}, nil
}

// locationOf returns PARENT/UUID for the URI PARENT/UUID/metadata/FILE.
func (c *catalog) locationOf(uri string) (string, error) {
	path, err := format.Relative(c.cfg.Parent, uri)
	if err != nil {
		return "", err
	}
	parts := strings.Split(path, "/")
	if len(parts) != 3 || parts[1] != metadataFolder {
		return "", fmt.Errorf("%w: %.300q is not the metadata of a table in %s", format.ErrOutside, uri, c.cfg.Parent)
	}
	return c.cfg.Parent + "/" + parts[0], nil
}

func (c *catalog) Create(ctx context.Context, d format.Definition) (*format.Table, error) {
	uri, err := c.cfg.Pointer.Get(ctx)
	if err != nil {
		return nil, err
	}
	if uri != "" {
		return nil, fmt.Errorf("%w: it exists already", format.ErrConflict)
	}
	uuid := format.NewUUID()
	m, err := format.NewMetadata(d, uuid, c.cfg.Parent+"/"+uuid, c.cfg.Now())
	if err != nil {
		return nil, err
	}
	return c.publish(ctx, "", m)
}

func (c *catalog) Commit(ctx context.Context, commit format.Commit) (*format.Table, error) {
	base, err := c.Load(ctx)
	if err != nil {
		return nil, err
	}
	m, err := format.Apply(base, format.KeepRetention(base.Metadata, commit), c.cfg.Now())
	if err != nil {
		return nil, err
	}
	return c.publish(ctx, base.MetadataLocation, m)
}

func (c *catalog) publish(ctx context.Context, old string, m *format.Metadata) (*format.Table, error) {
	data, err := m.Encode()
	if err != nil {
		return nil, err
	}
	files, err := c.cfg.Open(m.Location)
	if err != nil {
		return nil, err
	}
	uri := format.TagOf(m.UUID).NewURI(m.Location, metadataFolder, ".metadata.json")
	t := &format.Table{MetadataLocation: uri, Metadata: m}
	if err := files.Create(ctx, t.MetadataLocation, data); err != nil {
		return nil, err
	}
	if err := c.cfg.Pointer.Swap(ctx, old, t.MetadataLocation); err != nil {
		return nil, err
	}
	c.last.Store(t)
	return t, nil
}

// Drop reads no file, so it also removes a table whose metadata is lost. It wraps format.ErrConflict if a commit comes
// between its reading and its swapping of the pointer.
func (c *catalog) Drop(ctx context.Context) error {
	c.last.Store(nil)
	uri, err := c.cfg.Pointer.Get(ctx)
	if err != nil || uri == "" {
		return err
	}
	err = c.cfg.Pointer.Swap(ctx, uri, "")
	if errors.Is(err, format.ErrConflict) {
		if now, getErr := c.cfg.Pointer.Get(ctx); getErr == nil && now == "" {
			return nil
		}
	}
	return err
}
