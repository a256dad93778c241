package recordcmd

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

// oversizedError says that a record is too large for its topic.
type oversizedError struct {
	size, sizeMax int
	fitsWith      record.Compression // None if compression does not help
}

func (e *oversizedError) Error() string {
	text := fmt.Sprintf("the record needs %d bytes, and the topic allows %d (max.message.bytes)", e.size, e.sizeMax)
	if e.fitsWith != record.None {
		text += fmt.Sprintf(": it fits when compressed, with 'flotilla produce -z %s'", e.fitsWith)
	}
	return text
}

// compressingSender imports the records that fit only when compressed, one at a time.
type compressingSender struct {
	client    *client.Client
	options   *ProduceOptions
	producers map[record.Compression]*client.Producer
}

// newCompressingSender returns nil unless the command is an import that may choose the compression.
func (o *ProduceOptions) newCompressingSender(c *client.Client) *compressingSender {
	if !o.imports.enabled || o.Compression != compressionAuto {
		return nil
	}
	return &compressingSender{client: c, options: o, producers: map[record.Compression]*client.Producer{}}
}

// send returns when done has been called, or ctx has ended.
func (s *compressingSender) send(
	ctx context.Context, r *client.Record, c record.Compression, done func(*client.Record, error),
) {
	if s.producers[c] == nil {
		p, err := s.client.NewProducer(append(s.options.producerOptions(c), client.WithCompression(c))...)
		if err != nil {
			done(r, err)
			return
		}
		s.producers[c] = p
	}
	s.producers[c].ProduceAsync(ctx, r, done)
	_ = s.producers[c].Flush(ctx) // done gets the outcome
}

func (s *compressingSender) close(ctx context.Context) {
	for _, p := range s.producers {
		_ = p.Close(ctx) // each record's callback gets its outcome
	}
}
