package objectstore

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"
)

// Memory is a Store for tests, with fault injection. It starts no goroutines, and works under testing/synctest.
type Memory struct {
	*Injector
	objects *objectMap
}

// NewMemory returns an empty store. The seed determines the sequence of faults.
func NewMemory(seed uint64) *Memory {
	return &Memory{NewInjector(seed), &objectMap{byName: map[string]object{}}}
}

// Direct returns a view of the same objects without faults.
func (m *Memory) Direct() Store { return &Memory{NewInjector(0), m.objects} }

// request runs one operation. Only writes lose their responses: for a read, that is the same as a refusal.
func (m *Memory) request(ctx context.Context, name string, write bool, do func(Fault) error) error {
	if err := CheckName(name); err != nil {
		return err
	}
	fault, err := m.Admit(ctx)
	if err == nil {
		if err = do(fault); write && fault.LoseResponse {
			err = ErrInjected
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// Create implements Store.
func (m *Memory) Create(ctx context.Context, name string, body io.Reader, size int64) error {
	return m.request(ctx, name, true, func(Fault) error {
		data, err := io.ReadAll(Exactly(body, size))
		if err != nil {
			return err
		}
		return m.objects.put(name, data, "")
	})
}

// Replace implements Store.
func (m *Memory) Replace(ctx context.Context, name string, data []byte, ifVersion Version) error {
	if err := CheckSmall(name, int64(len(data))); err != nil {
		return err
	}
	return m.request(ctx, name, true, func(Fault) error { return m.objects.put(name, bytes.Clone(data), ifVersion) })
}

// Delete implements Store.
func (m *Memory) Delete(ctx context.Context, name string) error {
	return m.request(ctx, name, true, func(Fault) error { m.objects.remove(name); return nil })
}

// Get implements Store.
func (m *Memory) Get(ctx context.Context, name string, offset, length int64) (body io.ReadCloser, err error) {
	err = m.request(ctx, name, false, func(fault Fault) error {
		o, err := m.objects.get(name)
		if err != nil {
			return err
		}
		if length, err = RangeLength(name, o.Size, offset, length); err != nil {
			return err
		}
		data := o.data[offset : offset+length]
		if fault.Truncate {
			data = data[:int(fault.Keep*float64(length))]
		}
		body = io.NopCloser(Exactly(bytes.NewReader(data), length))
		return nil
	})
	return body, err
}

// Stat implements Store.
func (m *Memory) Stat(ctx context.Context, name string) (Info, error) {
	var o object
	err := m.request(ctx, name, false, func(Fault) (err error) { o, err = m.objects.get(name); return err })
	return o.Info, err
}

// Load implements Store.
func (m *Memory) Load(ctx context.Context, name string) ([]byte, Version, error) {
	body, err := m.Get(ctx, name, 0, -1)
	return load(name, body, err)
}

// List implements Store.
func (m *Memory) List(ctx context.Context, prefix string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		fault, err := m.Admit(ctx)
		if err == nil {
			err = CheckPrefix(prefix)
		}
		var infos []Info
		if err == nil {
			if infos = m.objects.list(prefix); fault.Truncate {
				infos, err = infos[:int(fault.Keep*float64(len(infos)))], ErrInjected
			}
		}
		for _, info := range infos {
			if !yield(info, nil) {
				return
			}
		}
		if err != nil {
			yield(Info{}, fmt.Errorf("listing %s: %w", prefix, err))
		}
	}
}

type object struct {
	Info
	data []byte // never changed
}

type objectMap struct {
	mu     sync.Mutex
	byName map[string]object
}

func (m *objectMap) get(name string) (object, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if o, ok := m.byName[name]; ok {
		return o, nil
	}
	return object{}, ErrNotFound
}

func (m *objectMap) put(name string, data []byte, ifVersion Version) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if old, exists := m.byName[name]; exists != (ifVersion != "") || exists && versionOf(old.data) != ifVersion {
		return ErrConflict
	}
	m.byName[name] = object{Info{Name: name, Size: int64(len(data)), Modified: time.Now()}, data}
	return nil
}

func (m *objectMap) remove(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.byName, name)
}

func (m *objectMap) list(prefix string) (infos []Info) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, o := range m.byName {
		if strings.HasPrefix(name, prefix) {
			infos = append(infos, o.Info)
		}
	}
	slices.SortFunc(infos, func(a, b Info) int { return strings.Compare(a.Name, b.Name) })
	return infos
}
