package httpapi_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

// BenchmarkProduce sends the same keyed JSON documents to 6 partitions with 3 replicas. One operation is 2 MiB of
// values, and 6 are in flight.
func BenchmarkProduce(b *testing.B) {
	c := brokertest.Start(b, brokertest.Options{Tune: withHTTP})
	c.CreateTopic("bench", 6, 3)
	native, err := client.New([]string{c.Broker(1).GRPCAddr()})
	if err != nil {
		b.Fatal(err)
	}
	defer native.Close()
	producer, err := native.NewProducer(client.WithCompression(record.None))
	if err != nil {
		b.Fatal(err)
	}
	defer producer.Close(context.Background())
	web := &http.Client{Transport: &http.Transport{}}
	defer web.CloseIdleConnections()
	for _, size := range []int{128, 1024} {
		value := []byte("{" + strings.Repeat(`"field":"twenty-one characters",`, size/32)[:size-3] + `"}`)
		var keys [][]byte
		var body []byte
		for i := range 2 << 20 / size {
			keys, body = append(keys, fmt.Append(nil, i)), fmt.Appendf(body, "{\"key\":\"%d\",\"value\":%s}\n", i, value)
		}
		measure(b, fmt.Sprint("grpc/", size), func(api.BrokerID) error {
			records := make([]*client.Record, len(keys))
			for i, key := range keys {
				records[i] = &client.Record{Topic: "bench", Key: key, Value: value}
			}
			return producer.Produce(b.Context(), records...)
		})
		measure(b, fmt.Sprint("ndjson/", size), func(id api.BrokerID) error {
			resp, err := web.Post("http://"+c.Broker(id).Addr("http")+"/v1/topics/bench/records", "", bytes.NewReader(body))
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if _, err = io.Copy(io.Discard, resp.Body); resp.StatusCode != http.StatusOK {
				return errors.New(resp.Status)
			}
			return err
		})
	}
}

func measure(b *testing.B, name string, send func(api.BrokerID) error) {
	b.Run(name, func(b *testing.B) {
		b.SetBytes(2 << 20)
		var wg sync.WaitGroup
		var begun atomic.Int64
		for i := range 6 {
			wg.Go(func() {
				for begun.Add(1) <= int64(b.N) {
					if err := send(api.BrokerID(1 + i%3)); err != nil {
						b.Error(err)
					}
				}
			})
		}
		wg.Wait()
	})
}
