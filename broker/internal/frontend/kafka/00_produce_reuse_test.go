package kafka

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/flotilla-log/flotilla/broker/api"
)

// keeping is a broker that keeps the slices that it is given, as a log's cache does.
type keeping struct {
	api.Broker
	batches chan []byte
}

func (k keeping) AppendAsync(_ context.Context, a api.AppendRequest, done func(api.AppendResult, error)) {
	k.batches <- a.Batch
	done(api.AppendResult{}, nil)
}

// A request's buffer is poisoned when it is given back.
func TestBatchesOutliveTheBufferOfTheirRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		small, large := batch(t, "a"), batch(t, strings.Repeat("b", 5000))
		k := keeping{newFake(), make(chan []byte, 10)}
		w := pipeTo(t, k)
		for _, batches := range [][][]byte{{large}, {small, large, small}, slices.Repeat([][]byte{small}, 10)} {
			req := produceRequest(9, -1, 0, small)
			req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, len(batches))
			for i, b := range batches {
				req.Topics[0].Partitions[i].Records = b
			}
			w.send(req, 1)
			if _, err := w.frame(); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			for i, want := range batches {
				if got := <-k.batches; !bytes.Equal(got, want) {
					t.Errorf("batch %d of %d has changed", i, len(batches))
				}
			}
		}
	})
}
