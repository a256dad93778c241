package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/schema"
)

// BenchmarkSchemaProduce sends 4 MiB to each of three topics in random order, so that noise affects all levels alike.
// It reports the median loss of throughput against the topic without validation.
func BenchmarkSchemaProduce(b *testing.B) {
	for _, size := range []int{100, 1000} {
		b.Run(fmt.Sprint(size, "B"), func(b *testing.B) {
			c, ctx := brokertest.Start(b, brokertest.Options{}), b.Context()
			cl := sure(client.New([]string{c.Broker(1).GRPCAddr()}))
			defer cl.Close()
			topics, id := []string{"none", "id", "payload"}, ""
			for i, set := range []string{metadata.ValueValidation + "=false", checkID, checkPayload} {
				c.Eventually("the feature level", func() error {
					_, err := c.Broker(1).CreateTopic(ctx, api.CreateTopicRequest{Name: topics[i], Settings: validating(set),
						Assignment: [][]api.BrokerID{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}})
					return err
				})
				c.AwaitPreferred(topics[i]) // the placement of leaders affects throughput
				id = user{ctx: ctx, client: cl}.register(topics[i]+"-value", "AVRO", avroOrder)
			}
			text := fmt.Appendf(nil, `{"item":%q}`, strings.Repeat("x", size-7))
			value := append([]byte(id), sure(sure(schema.Parse(schema.Avro, avroOrder, nil)).FromJSON(text, nil))...)
			p, records := sure(cl.NewProducer()), make([]*client.Record, 4<<20/size)
			defer p.Close(ctx)
			var rates, idLoss, payloadLoss []float64
			for order := rand.New(rand.NewPCG(1, 1)); b.Loop(); {
				var took [3]float64
				for _, i := range order.Perm(len(topics)) {
					for j := range records {
						records[j] = &client.Record{Topic: topics[i], Value: value}
					}
					began := time.Now()
					sure(0, p.Produce(ctx, records...))
					took[i] = time.Since(began).Seconds()
				}
				rates = append(rates, float64(len(records))/took[0])
				idLoss, payloadLoss = append(idLoss, 100-100*took[0]/took[1]), append(payloadLoss, 100-100*took[0]/took[2])
			}
			for unit, all := range map[string][]float64{"records/s": rates, "%-id": idLoss, "%-payload": payloadLoss} {
				slices.Sort(all)
				b.ReportMetric(all[len(all)/2], unit)
			}
		})
	}
}
