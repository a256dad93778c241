package backup

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/proto/record/crc"
	"github.com/flotilla-log/flotilla/raftlog"
)

// encoded is a manifest as it is stored.
type encoded struct {
	line []byte // the header
	body section
}

func (e encoded) size() int64     { return int64(len(e.line)) + e.body.Bytes }
func (e encoded) open() io.Reader { return io.MultiReader(bytes.NewReader(e.line), e.body.open()) }

// create stores the manifest, unless a tombstone has its name.
func (e encoded) create(ctx context.Context, store objectstore.Store, name string) error {
	var found objectstore.Info
	err := retry(ctx, func() error {
		err := store.Create(ctx, name, e.open(), e.size())
		if err == nil || errors.Is(err, objectstore.ErrConflict) { // a lost response, or a tombstone
			found, err = store.Stat(ctx, name)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%w: %w", errKeepLock, err)
	}
	if found.Size != e.size() {
		return errAbandoned
	}
	return nil
}

// encodeTo compresses the body into a spool.
func (m *manifest) encodeTo(s *spool) (encoded, error) {
	return frameTo(s, header{Format: manifestFormat, Level: m.state.Level, Info: m.info}, m.writeBody)
}

func frameTo(s *spool, h header, writeBody func(io.Writer) error) (encoded, error) {
	body := s.begin()
	w := gzip.NewWriter(&body)
	if err := writeBody(w); err != nil {
		return encoded{}, err
	}
	if err := w.Close(); err != nil {
		return encoded{}, err
	}
	h.BodyCRC = body.CRC
	line, err := json.Marshal(h)
	return encoded{line: fmt.Appendf(nil, "%08x %s\n", crc.Sum(line), line), body: body}, err
}

// writeBody writes the JSON of the manifest, one extent at a time.
func (m *manifest) writeBody(to io.Writer) error {
	const end = "}}" // of the logs, which are the last field, and of the body
	head, err := json.Marshal(&manifest{Metadata: m.Metadata, Committing: m.Committing, Logs: logs{}})
	if err != nil {
		return err
	}
	w := &bodyWriter{to: bufio.NewWriter(to)}
	w.write(bytes.TrimSuffix(head, []byte(end)))
	separator := ""
	for _, group := range slices.Sorted(maps.Keys(m.Logs)) {
		w.write(fmt.Appendf(nil, `%s"%d":`, separator, group))
		w.log(m.Logs[group])
		separator = ","
	}
	w.write([]byte(end))
	if w.err != nil {
		return w.err
	}
	return w.to.Flush()
}

// bodyWriter writes nothing after its first error.
type bodyWriter struct {
	to   *bufio.Writer
	size int
	err  error
}

func (w *bodyWriter) write(p []byte) {
	w.size += len(p)
	if w.err == nil && w.size > manifestBytesMax {
		w.err = fmt.Errorf("the manifest exceeds the limit of %d bytes", manifestBytesMax)
	}
	if w.err == nil {
		_, w.err = w.to.Write(p)
	}
}

// value writes v between two texts.
func (w *bodyWriter) value(before string, v any, after string) {
	text, err := json.Marshal(v)
	if w.err == nil {
		w.err = err
	}
	w.write([]byte(before))
	w.write(text)
	w.write([]byte(after))
}

// list writes an array between two texts, or nothing if it would be empty.
func (w *bodyWriter) list(before string, each extents, after string) {
	next := before + "["
	err := each(func(x extent) error {
		w.value(next, x, "")
		next = ","
		return w.err
	})
	if w.err == nil {
		w.err = err
	}
	if next == "," {
		w.write([]byte("]" + after))
	}
}

// log writes what json.Marshal would for the log with its lists in memory.
func (w *bodyWriter) log(l *partitionLog) {
	w.write([]byte("{"))
	if l.Begin != (extent{}) {
		w.value(`"begin":`, l.Begin, ",")
	}
	w.list(`"ranges":`, l.eachRange, ",")
	w.value(`"cut":`, l.Cut, "")
	if l.Compaction != (raftlog.Compaction{}) {
		w.value(`,"compaction":`, l.Compaction, "")
	}
	w.list(`,"tiered":`, l.eachTiered, "")
	if len(l.Lost) > 0 {
		w.value(`,"lost":`, l.Lost, "")
	}
	w.write([]byte("}"))
}
