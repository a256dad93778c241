package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// A value is an ID and the filler, about 1 MB. idBytes is a multiple of 3, so the two can be base64-encoded separately.
const idBytes = 12

var (
	filler = func() string {
		var b strings.Builder
		for b.Len() < 1e6 {
			b.WriteString(rand.Text())
		}
		return b.String()
	}()
	filler64 = base64.StdEncoding.EncodeToString([]byte(filler))
)

// ledger has the IDs of acknowledged records. Readers settle no messages, so all must remain in the logs.
type ledger struct {
	last         atomic.Int64
	acknowledged sync.Map
}

func (l *ledger) newID() string { return fmt.Sprintf("%0*d", idBytes, l.last.Add(1)) }

func (l *ledger) count() (n int) {
	for range l.acknowledged.Range {
		n++
	}
	return n
}

func valueOf(id string) []byte {
	return append(append(make([]byte, 0, idBytes+len(filler)), id...), filler...)
}

func (r *rig) checkRecords(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	topics, err := c.Admin().ListTopics(ctx, false)
	total := r.ledger.count()
	for _, t := range topics {
		for p := range t.Partitions {
			err = errors.Join(err, r.crossOff(ctx, t.Topic, p))
		}
	}
	if missing := r.ledger.count(); missing > 0 {
		return errors.Join(err, fmt.Errorf("%d of %d acknowledged records are missing", missing, total))
	}
	fmt.Printf("all %d acknowledged records were read back\n", total)
	return err
}

// crossOff removes the intact records of a partition from the ledger.
func (r *rig) crossOff(ctx context.Context, topic string, partition int32) error {
	s := &session{rig: r}
	defer s.close()
	for {
		resp, err := s.log(ctx).Read(ctx,
			&pb.ReadRequest{Topic: topic, Partition: partition, Offset: s.offset, Decode: true, MaxBytes: 2 << 20})
		if err != nil {
			s.nextBroker()
			if ctx.Err() != nil {
				return err
			}
			continue
		}
		for _, record := range resp.Data.Records {
			if v := record.Value; len(v) > idBytes && string(v[idBytes:]) == filler {
				r.ledger.acknowledged.Delete(string(v[:idBytes]))
			}
		}
		if s.offset = resp.Data.NextOffset; s.offset >= resp.Data.HighWatermark {
			return nil
		}
	}
}
