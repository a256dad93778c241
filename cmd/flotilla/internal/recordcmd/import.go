package recordcmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/replay"
)

const importHelp = `With --json, each line is a record as 'flotilla consume -o json' prints it. Its key, value, headers
and timestamp are stored exactly, and --keep-partitions also keeps its partition. Lines may then have 32MiB.`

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

// importSource makes a record of each line of an export.
type importSource struct {
	options    *ProduceOptions
	topic      string
	partitions int32
	settings   map[string]string

	lines      source
	headers    []client.Header // of --header
	timestamps timestampParser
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
	s.timestamps.warnings = warnings
	s.lines, err = s.options.lineOpener(s.toRecord)(in, warnings)
	return s, err
}

// next warns once if the topic will not keep a record that old.
func (s *importSource) next() (entry, error) {
	e, err := s.lines.next()
	limit := &s.timestamps
	if e.record == nil || limit.setting == "" {
		return e, err
	}
	if ms := e.record.Timestamp.UnixMilli(); ms >= 0 && time.Now().UnixMilli()-ms > limit.ageMsMax {
		cli.Printf(limit.warnings, "warning: line %d: the timestamp is older than the topic's %s, so the record may be "+
			"removed at once: raise that setting\n", e.line, limit.setting)
		limit.setting = ""
	}
	return e, err
}

func (s *importSource) toRecord(line []byte) (*client.Record, error) {
	if len(bytes.TrimSpace(line)) == 0 {
		return nil, errBlankLine
	}
	r, partition, err := replay.ParseJSON(line, time.Now().UnixMilli())
	switch {
	case err != nil && shapeError(line) != nil:
		return nil, shapeError(line)
	case err != nil:
		return nil, fmt.Errorf("%w (to store each line as a value, omit --json)", err)
	case !s.options.imports.keepPartitions:
		partition = s.options.Partition
	case partition < 0:
		return nil, errors.New("the record names no partition: omit --keep-partitions")
	case partition >= s.partitions:
		return nil, fmt.Errorf("topic %s has no partition %d: add partitions, or omit --keep-partitions",
			s.topic, partition)
	}
	return &client.Record{Topic: s.topic, Partition: partition, Timestamp: time.UnixMilli(r.Timestamp), Key: r.Key,
		Value: r.Value, Headers: append(r.Headers, s.headers...)}, nil
}

// warnAboutExport tells a user who has forgotten --json that the first line looks like an export.
func warnAboutExport(warnings io.Writer, toRecord makeRecord) makeRecord {
	first := true
	return func(line []byte) (*client.Record, error) {
		if first && bytes.Contains(line, []byte(`"timestampMs":`)) {
			if _, partition, err := replay.ParseJSON(line, 0); err == nil && partition >= 0 {
				cli.Printf(warnings, "warning: each line becomes a value: to import records, use 'flotilla produce --json'\n")
			}
		}
		first = false
		return toRecord(line)
	}
}
