package replicas

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/partition"
)

// inflowMeter also counts committed batches for Replica.Inflow. The producers of all protocols pass here.
type inflowMeter struct {
	partition.Meter
	replica *Replica
}

// Acknowledged implements partition.Meter.
func (m inflowMeter) Acknowledged(records, bytes int, took time.Duration) {
	m.Meter.Acknowledged(records, bytes, took)
	tally := m.replica.inflow.Load().Tally()
	tally.Add(rate.Published, records)
	tally.Add(rate.PublishedBytes, bytes)
}

// Inflow returns the records that producers have added since this replica was last elected, and their stored size.
func (h *Replica) Inflow() rate.Readings { return h.inflow.Load().Read() }

// CountDelivered adds what a queue or subscription has delivered to the topic's consumed records. Such deliveries do
// not pass through a fetch.
func (m *Manager) CountDelivered(topic string, messages, bytes int) {
	m.cfg.Metrics.Topic(topic).Fetched(messages, bytes)
}
