package recordcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/replay"
)

const importHelp = `With --json, each line is a record from 'flotilla consume -o json', 'kcat -J' or the HTTP API.
Its key, value, headers and timestamp are stored exactly. Lines may then have 32MiB.`

// exportedLineBytesMax replaces the default of --max-line-bytes, because JSON takes up to six bytes for one.
const exportedLineBytesMax = 32 << 20

// importOptions are the flags with which produce reads an export.
type importOptions struct{ enabled, keepPartitions bool }

func (o *importOptions) register(fs *pflag.FlagSet) {
	fs.BoolVar(&o.enabled, "json", false, "read whole records, as 'flotilla consume -o json' prints them")
	fs.BoolVar(&o.keepPartitions, "keep-partitions", false,
		"with --json: store each record in the partition that it names")
}

// prepareImport checks the flags against --json, and raises the limit of a line unless the user has chosen one.
func (o *ProduceOptions) prepareImport(fs *pflag.FlagSet) error {
	hasSubject := o.keySchema.subject != "" || o.valueSchema.subject != ""
	changesRecords := hasSubject || o.emptyAsNull || o.key != keyOptions{}
	switch {
	case !o.imports.enabled && o.imports.keepPartitions:
		return cli.UsageErrorf("--keep-partitions needs --json")
	case !o.imports.enabled:
		return nil
	case changesRecords || o.isCSV || o.ifLast.text != "":
		return cli.UsageErrorf("--json stores exported records as they are: it cannot be combined with --csv, " +
			"--empty-as-null, --if-last-offset, a key option or a subject")
	case o.imports.keepPartitions && o.Partition >= 0:
		return cli.UsageErrorf("--keep-partitions and --partition are mutually exclusive")
	}
	if f := fs.Lookup("max-line-bytes"); !f.Changed && f.Value.String() == f.DefValue {
		o.MaxLine = exportedLineBytesMax
	}
	return nil
}

// importSource reads the records of an export.
type importSource struct {
	options   *ProduceOptions
	settings  map[string]string
	placement *keyPlacement
	decode    decodeFunc

	pieces     *pieceReader
	current    piece
	list       []json.RawMessage // the records of current, if it is a list
	taken      int               // of list
	headers    []client.Header   // of --header
	timestamps timestampParser
	warned     map[string]bool // by format
}

func (s *importSource) open(in io.Reader, warnings io.Writer) (_ source, err error) {
	if s.headers, err = ParseHeaders(s.options.Headers); err != nil {
		return nil, err
	}
	if s.settings["message.timestamp.type"] == "LogAppendTime" {
		cli.Printf(warnings, "warning: the topic has message.timestamp.type=LogAppendTime, so it replaces all timestamps\n")
	} else {
		s.timestamps = newTimestampParser(s.settings)
	}
	s.warned = map[string]bool{}
	s.pieces, err = s.options.openPieces(in, warnings)
	return s, err
}

func (s *importSource) next() (entry, error) {
	for s.taken == len(s.list) {
		p, err := s.pieces.next()
		if err != nil {
			return entry{line: p.line, err: err}, finalError(err)
		}
		s.current = p
		r, err := s.toRecord(p.text)
		s.list, s.taken = nil, 0
		if err != nil {
			s.list = recordList(p.text)
		}
		if s.list == nil {
			return entry{line: p.line, more: p.more, record: r, err: err}, nil
		}
	}
	r, err := s.toRecord(s.list[s.taken])
	s.taken++
	if err != nil {
		err = fmt.Errorf("record %d: %w", s.taken, err)
	}
	return entry{line: s.current.line, more: s.current.more || s.taken < len(s.list), record: r, err: err}, nil
}

// recordList returns the elements of an array, or the records of a response of the HTTP API, or else nil.
func recordList(text []byte) []json.RawMessage {
	var page struct {
		Records []json.RawMessage
		Value   json.RawMessage // only a record has one
	}
	into := any(&page)
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")) {
		into = &page.Records
	}
	if err := json.Unmarshal(text, into); err != nil || page.Value != nil {
		return nil
	}
	return page.Records
}

// warnf prints each kind of warning once.
func (s *importSource) warnf(format string, args ...any) {
	if !s.warned[format] {
		s.warned[format] = true
		cli.Printf(s.pieces.warnings, "warning: line %d: %s\n", s.current.line, fmt.Sprintf(format, args...))
	}
}

func (s *importSource) toRecord(line []byte) (*client.Record, error) {
	if len(trimBlank(bytes.TrimSpace(line))) == 0 {
		return nil, errBlankLine
	}
	nowMs := time.Now().UnixMilli()
	in, err := replay.Parse(line, nowMs)
	topic, partition := s.placement.topic.Topic, in.Partition
	switch {
	case err != nil && shapeError(line) != nil:
		return nil, shapeError(line)
	case err != nil:
		return nil, fmt.Errorf("%w (to store each line as a value, omit --json)", err)
	case !s.options.imports.keepPartitions:
		partition = s.options.Partition
	case partition < 0:
		return nil, errors.New("the record names no partition: omit --keep-partitions")
	case int(partition) >= len(s.placement.topic.Partitions):
		return nil, fmt.Errorf("topic %s has no partition %d: add partitions, or omit --keep-partitions", topic, partition)
	}
	r := &client.Record{Topic: topic, Partition: partition, Timestamp: time.UnixMilli(in.Record.Timestamp),
		Key: in.Record.Key, Value: in.Record.Value, Headers: append(in.Record.Headers, s.headers...)}
	s.checkDecoded(r, &in)
	s.warnAbout(&in, nowMs)
	return r, nil
}

func (s *importSource) warnAbout(in *replay.Imported, nowMs int64) {
	if in.TimeWarning != "" {
		s.warnf("the timestamp %s", in.TimeWarning)
	}
	if ms, limit := in.Record.Timestamp, &s.timestamps; limit.setting != "" && ms >= 0 && nowMs-ms > limit.ageMsMax {
		s.warnf("the timestamp is older than the topic's %s, so the record may be removed at once: raise that setting",
			limit.setting)
	}
	if moved := s.placement.moveWarning(in); moved != "" {
		s.warnf("%s: use --keep-partitions or --partitioner", moved)
	}
}

// warnAboutExport tells a user who has forgotten --json that the first line looks like an export.
func warnAboutExport(warnings io.Writer, toRecord makeRecord) makeRecord {
	first := true
	return func(line []byte) (*client.Record, error) {
		if first && (bytes.Contains(line, []byte(`"timestampMs":`)) || bytes.Contains(line, []byte(`"tstype":`))) {
			if _, partition, err := replay.ParseJSON(line, 0); err == nil && partition >= 0 {
				cli.Printf(warnings, "warning: each line becomes a value: to import records, use 'flotilla produce --json'\n")
			}
		}
		first = false
		return toRecord(line)
	}
}
