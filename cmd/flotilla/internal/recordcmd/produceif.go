package recordcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/record"
)

// lastOffset is the value of --if-last-offset. An empty value is an error, so an unset shell variable cannot drop the
// condition.
type lastOffset struct {
	text   string
	offset int64
}

func (l *lastOffset) String() string { return l.text }

func (l *lastOffset) Type() string { return "offset" }

func (l *lastOffset) Set(text string) error {
	offset, err := strconv.ParseInt(text, 10, 64)
	if text == "none" {
		offset = client.NoOffset
	} else if err != nil || offset < client.NoOffset {
		return errors.New("use an offset, or none")
	}
	*l = lastOffset{text, offset}
	return nil
}

func (o *ProduceOptions) validateCondition() error {
	switch {
	case o.ifLast.text == "" && o.appendID != "":
		return cli.UsageErrorf("--append-id needs --if-last-offset")
	case o.ifLast.text == "":
		return nil
	case o.key == keyOptions{}:
		return cli.UsageErrorf("--if-last-offset needs --key, --key-column, --key-json, --key-separator or --key-regex")
	case o.OnError != OnErrorStop || o.FromLine != 1:
		return cli.UsageErrorf("--if-last-offset stores all lines or none: omit --on-error and --from-line")
	case o.Compression != compressionAuto:
		return cli.UsageErrorf("--if-last-offset cannot be combined with --compression: set the topic's compression.type")
	}
	return nil
}

// appendSummary is what a conditional produce prints.
type appendSummary struct {
	Topic      string `json:"topic"`
	Partition  int32  `json:"partition"`
	Records    int    `json:"records"`
	LastOffset int64  `json:"lastOffset"`
}

// produceIf appends what read returns.
func produceIf(
	ctx context.Context, a *cli.App, keys *client.Keys, o ProduceOptions, read func() ([]*client.Record, error),
) error {
	var records []*client.Record
	done := make(chan error, 1)
	go func() { // standard input may block for ever
		var err error
		records, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil {
			return cli.WithCode(cli.ExitBadData, fmt.Errorf("%w; nothing was stored", err))
		}
	case <-ctx.Done():
		return ctx.Err()
	}
	last, err := keys.AppendWithID(ctx, o.appendID, records[0].Key, o.ifLast.offset, records...)
	switch {
	case ctx.Err() == nil && (errors.Is(err, client.ErrOutcomeUnknown) || client.IsRetriable(err)):
		return cli.WithCode(cli.ExitUnavailable, err)
	case errors.Is(err, client.CodeInvalidRecord), errors.Is(err, client.CodeMessageTooLarge):
		return cli.WithCode(cli.ExitBadData, err)
	case cli.ExitCode(err) == cli.ExitRefused && !errors.Is(err, client.CodeKeyConflict):
		return cli.WithCode(cli.ExitFailure, err) // scripts retry on exitRefused
	case err != nil:
		return err
	}
	s := appendSummary{records[0].Topic, records[0].Partition, len(records), last}
	return a.Emit(s, func(w io.Writer) {
		fmt.Fprintf(w, "appended %s to %s/%d: the key's last offset is %d\n", cli.Count(s.Records, "record"), s.Topic,
			s.Partition, s.LastOffset)
	})
}

// readAppend reads at least one record. All have the same key.
func readAppend(in io.Reader, open openSource, warnings io.Writer, maxBytes int) (records []*client.Record, err error) {
	entries, err := open(in, warnings)
	if err != nil {
		return nil, err
	}
	batch := record.NewBuilder(record.BuilderOptions{MaxBytes: min(maxBytes, bufferBytes)})
	for {
		e, err := entries.next()
		if err == io.EOF {
			break
		}
		r := e.record
		switch {
		case err != nil:
			return nil, err
		case errors.Is(e.err, errBlankLine):
			continue
		case e.err != nil:
			return nil, fmt.Errorf("line %d: %w", e.line, e.err)
		case len(records) > 0 && !bytes.Equal(r.Key, records[0].Key):
			return nil, fmt.Errorf("line %d: --if-last-offset needs the same key in all lines", e.line)
		case batch.Append(record.Record{Key: r.Key, Value: r.Value, Headers: r.Headers}) != nil:
			return nil, fmt.Errorf("line %d: the input exceeds the topic's max.message.bytes of %d", e.line, maxBytes)
		}
		records = append(records, r)
	}
	if len(records) == 0 {
		return nil, errors.New("the input has no records")
	}
	return records, nil
}
