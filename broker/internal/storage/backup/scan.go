package backup

import (
	"bufio"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/record/crc"
)

// A manifest lists every object of a backup, so nothing reads it whole. A scan decodes one extent at a time, checks it,
// and passes it to a visitor. The result is the manifest's outline: the metadata, and logs without Ranges and Tiered.
// An operation that needs the extents later scans the manifest again.
//
//  1. The CRC covers the whole body, so it is checked after the last visit. A visitor may thus see extents of a corrupt
//     manifest, and must do nothing that is harmful if the scan then fails.
//  2. Every visited extent names an object of the backup's own cluster.
//  3. A scan requires the fields in the order of their declarations, which is the order that every release writes.

// role is what an extent is for.
type role int

const (
	roleCheckpoint  role = iota // Begin or Cut
	roleRange                   // one of Ranges
	roleTiered                  // one of Tiered, which stays in the store after a restore
	roleTieredRange             // one of Tiered that has already been visited as one of Ranges
)

// listed is an extent with its place in the manifest.
type listed struct {
	extent
	role      role
	partition *metadata.Partition
	log       *partitionLog // of the scan that is running
}

// visitor is called for each extent. Its error ends the scan, which returns that error.
type visitor func(listed) error

func ignoreExtents(listed) error { return nil }

// keepRanges is the visitor that adds Ranges to the outline. They are the segments that a replica has on its disk.
func keepRanges(x listed) error {
	if x.role == roleRange {
		x.log.Ranges = append(x.log.Ranges, x.extent)
	}
	return nil
}

// opener returns the bytes of a manifest from their beginning.
type opener func(context.Context) io.Reader

// scanManifest returns the outline of a manifest.
func scanManifest(ctx context.Context, open opener, visit visitor) (*manifest, error) {
	m := &manifest{open: open, Logs: logs{}}
	s := scanner{m: m, visit: visit}
	if err := s.run(open(ctx)); err != nil {
		return nil, err
	}
	if m.info.GapCount > 0 {
		m.info = m.describe(m.state.SortedTopics())
	}
	return m, nil
}

// eachExtent scans the manifest of an outline again. It does not change the outline.
func (m *manifest) eachExtent(ctx context.Context, visit visitor) error {
	s := scanner{m: &manifest{state: m.state, topics: m.topics, partitions: m.partitions, Logs: logs{}}, visit: visit}
	return s.run(m.open(ctx))
}

// bodyReader computes the CRC of a manifest's body, and tells failures of the store from invalid content.
type bodyReader struct {
	r   io.Reader
	sum uint32
	err error
}

func (b *bodyReader) Read(p []byte) (int, error) {
	if b.err != nil {
		return 0, b.err
	}
	n, err := b.r.Read(p)
	b.sum = crc.Update(b.sum, p[:n])
	if err != io.EOF {
		b.err = err
	}
	return n, err
}

// scanner is one pass over a manifest. It fills m, and imports the metadata unless m has a state.
type scanner struct {
	m       *manifest
	visit   visitor
	json    *json.Decoder
	stopped error // the error of visit
}

func (s *scanner) run(r io.Reader) error {
	buffered := bufio.NewReader(r)
	line, err := buffered.ReadSlice('\n')
	if err != nil && err != io.EOF && err != bufio.ErrBufferFull {
		return err
	}
	h, _, err := decodeHeader(line)
	if err != nil {
		return err
	}
	s.m.info = h.Info
	body := &bodyReader{r: buffered}
	invalid := s.body(body)
	if s.stopped != nil {
		return s.stopped
	}
	if _, err := io.Copy(io.Discard, body); err != nil {
		return err
	}
	if body.sum != h.BodyCRC {
		return fmt.Errorf("%w: the CRC does not match", errCorrupt)
	}
	if invalid != nil {
		return fmt.Errorf("%w: %w", errCorrupt, invalid)
	}
	return nil
}

func (s *scanner) body(compressed io.Reader) error {
	text, err := gzip.NewReader(compressed)
	if err != nil {
		return err
	}
	s.json = json.NewDecoder(io.LimitReader(text, manifestBytesMax))
	err = s.fields(
		field{"metadata", s.metadata},
		field{"committing", func() error { return s.json.Decode(&s.m.Committing) }},
		field{"logs", func() error { return s.object(s.log) }},
	)
	if err != nil {
		return err
	}
	if s.m.state == nil {
		return errors.New("it has no metadata")
	}
	return s.m.checkLogCount()
}

func (s *scanner) metadata() (err error) {
	m := s.m
	if err := s.json.Decode(&m.Metadata); err != nil || m.state != nil {
		return err
	}
	if m.state, err = metadata.Import(m.Metadata, 0); err != nil {
		return err
	}
	m.topics, m.partitions = map[[16]byte]*metadata.Topic{}, map[transport.GroupID]topicPartition{}
	for _, t := range m.state.AllTopics() {
		m.topics[t.ID] = t
		for _, p := range t.Partitions {
			m.partitions[p.Group] = topicPartition{t, p}
		}
	}
	return m.checkTopics()
}

// log scans the log whose Raft group is key.
func (s *scanner) log(key string) error {
	number, err := strconv.ParseUint(key, 10, 64)
	group := transport.GroupID(number)
	owner, known := s.m.partitions[group]
	if err != nil || !known || s.m.Logs[group] != nil {
		return fmt.Errorf("log %.30q belongs to no partition, or is listed twice", key)
	}
	l := &logScanner{scanner: s, check: s.m.newLogCheck(owner), tieredRanges: map[string]bool{}}
	s.m.Logs[group] = &partitionLog{}
	if err := l.scan(s.m.Logs[group]); err != nil {
		return fmt.Errorf("%s: %w", owner.partition, err)
	}
	return nil
}

// logScanner is the part of a scan for one partition.
type logScanner struct {
	*scanner
	check        logCheck
	tieredRanges map[string]bool // the objects of Ranges that tiered storage uploaded
}

func (s *logScanner) scan(l *partitionLog) error {
	each := func(r role) func() error {
		return func() error { return s.array(func() error { return s.extent(l, r, new(extent)) }) }
	}
	err := s.fields(
		field{"begin", func() error { return s.begin(l) }},
		field{"ranges", each(roleRange)},
		field{"cut", func() error { return s.extent(l, roleCheckpoint, &l.Cut) }},
		field{"compaction", func() error { return s.json.Decode(&l.Compaction) }},
		field{"tiered", each(roleTiered)},
		field{"lost", func() error { return s.json.Decode(&l.Lost) }},
	)
	if err != nil {
		return err
	}
	return s.check.end(l.Cut)
}

func (s *logScanner) begin(l *partitionLog) error {
	err := s.extent(l, roleCheckpoint, &l.Begin)
	s.check.last = l.Begin.Info.LastIndex
	return err
}

// extent decodes the next value into x, checks it, and visits it.
func (s *logScanner) extent(l *partitionLog, r role, x *extent) error {
	if err := s.json.Decode(x); err != nil {
		return err
	}
	check := s.check.reference
	if r == roleRange {
		check = s.check.nextRange
	}
	if err := check(*x); err != nil {
		return err
	}
	switch {
	case r == roleRange && strings.HasPrefix(x.Object, s.check.tieredPrefix):
		s.tieredRanges[x.Object] = true
	case r == roleTiered && s.tieredRanges[x.Object]:
		r = roleTieredRange
	}
	s.stopped = s.visit(listed{extent: *x, role: r, partition: s.check.partition, log: l})
	return s.stopped
}

// field is a key of a JSON object, and the function that reads its value.
type field struct {
	key  string
	read func() error
}

// fields reads an object whose known keys come in the given order. Any may be absent, and unknown ones are skipped.
func (s *scanner) fields(known ...field) error {
	last := -1
	return s.object(func(key string) error {
		i := slices.IndexFunc(known, func(f field) bool { return f.key == key })
		if i < 0 {
			return s.json.Decode(new(json.RawMessage))
		}
		if i <= last {
			return fmt.Errorf("field %q is out of order", key)
		}
		last = i
		return known[i].read()
	})
}

// object calls read for each key of an object. read must consume the key's value.
func (s *scanner) object(read func(key string) error) error {
	return s.sequence('{', func() error {
		token, err := s.json.Token()
		if err != nil {
			return err
		}
		key, _ := token.(string) // the decoder allows no other token here
		return read(key)
	})
}

// array calls read for each element of an array. read must consume the element.
func (s *scanner) array(read func() error) error { return s.sequence('[', read) }

func (s *scanner) sequence(open json.Delim, read func() error) error {
	token, err := s.json.Token()
	if err != nil {
		return err
	}
	if token != open {
		return fmt.Errorf("%q is missing at byte %d", open, s.json.InputOffset())
	}
	for s.json.More() {
		if err := read(); err != nil {
			return err
		}
	}
	_, err = s.json.Token()
	return err
}
