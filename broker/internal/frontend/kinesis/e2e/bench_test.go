package e2e

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
)

// BenchmarkOneShard puts random records into one shard with 3 replicas. One operation is 500 records of 1 KiB, and 12
// are in flight, four at each broker.
func BenchmarkOneShard(b *testing.B) {
	cluster := brokertest.Start(b, brokertest.Options{Tune: withKinesis})
	web := &http.Client{Transport: &http.Transport{}}
	defer web.CloseIdleConnections()
	post := func(id api.BrokerID, op, encoding string, body []byte) error {
		req, _ := http.NewRequest("POST", "http://"+cluster.Broker(id).Addr("kinesis"), bytes.NewReader(body))
		req.Header = awsjson.Kinesis.Header(op)
		req.Header.Set("Content-Type", "application/x-amz-"+encoding+"-1.1")
		resp, err := web.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if body, err = io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK || bytes.Contains(body, []byte("Error")) {
			return fmt.Errorf("%.300q", body)
		}
		return err
	}
	if err := post(1, "CreateStream", "json", []byte(`{"StreamName":"bench","ShardCount":1}`)); err != nil {
		b.Fatal(err)
	}
	var records []map[string]any
	for i := range 500 {
		data := make([]byte, 1024)
		_, _ = rand.Read(data)
		records = append(records, map[string]any{"PartitionKey": strconv.Itoa(i), "Data": data})
	}
	for encoding, marshal := range map[string]func(any) ([]byte, error){"json": json.Marshal, "cbor": cbor.Marshal} {
		body, _ := marshal(map[string]any{"StreamName": "bench", "Records": records})
		b.Run(encoding, func(b *testing.B) {
			b.SetBytes(500 * 1024)
			var wg sync.WaitGroup
			var begun atomic.Int64
			for i := range api.BrokerID(12) {
				wg.Go(func() {
					for begun.Add(1) <= int64(b.N) {
						if err := post(1+i%3, "PutRecords", encoding, body); err != nil {
							b.Error(err)
						}
					}
				})
			}
			wg.Wait()
		})
	}
}
