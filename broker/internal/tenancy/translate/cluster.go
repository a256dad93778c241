package translate

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// status describes the cluster from the metadata that the caller can read anyway.
func (i *Interceptor) status(m api.Metadata, key tenancy.Key) api.ClusterStatus {
	list(&translator{tenancy.Translator{Key: key}}, &m.Topics)
	s := api.ClusterStatus{ClusterID: m.ClusterID, Controller: m.Controller, Self: i.Self, Version: i.Version,
		Level: m.Level, Topics: len(m.Topics)}
	replicas, leaders := map[api.BrokerID]int{}, map[api.BrokerID]int{}
	for _, topic := range m.Topics {
		s.Partitions += len(topic.Partitions)
		for _, p := range topic.Partitions {
			for _, id := range p.Replicas {
				replicas[id]++
			}
			if leaders[p.Leader]++; p.Leader == api.NoBroker {
				s.Problems = append(s.Problems, api.PartitionProblem{
					TopicPartition: api.TopicPartition{Topic: topic.Name, Partition: p.Partition}, Problem: "no leader"})
			}
		}
	}
	for _, b := range m.Brokers {
		s.Brokers = append(s.Brokers, api.BrokerStatus{ID: b.ID, GRPCAddr: b.Host, KafkaAddrs: b.KafkaAddrs(),
			Rack: b.Rack, State: api.BrokerAlive, Replicas: replicas[b.ID], Leaders: leaders[b.ID],
			Controller: b.ID == m.Controller})
	}
	return s
}

// sumTopics marks a request for the brokers' history. A tenant gets the sums of its topics instead.
type sumTopics struct{}

func sumByBroker(series *[]api.Series) {
	var sums []api.Series
	for _, s := range *series {
		at := slices.IndexFunc(sums, func(x api.Series) bool { return x.Broker == s.Broker && x.Measure == s.Measure })
		if at < 0 {
			at, sums = len(sums), append(sums, api.Series{Broker: s.Broker, Measure: s.Measure})
		}
		sum := &sums[at]
		if missing := len(s.Points) - len(sum.Points); missing > 0 { // series end at the same time
			sum.Points = append(make([]int64, missing), sum.Points...)
		}
		for i, point := range s.Points {
			sum.Points[len(sum.Points)-len(s.Points)+i] += point
		}
	}
	*series = sums
}
