package queue

import "github.com/flotilla-log/flotilla/proto/record"

// A message that makes its worker crash also fails the other messages of the same receive. They would all be delivered
// together until they reach the delivery limit. With TakeRequest.LastAlone, each has its last delivery by itself.

// aloneFromLimit is the lowest delivery limit under which that applies, as in Kafka.
const aloneFromLimit = 3

// lastDeliveryIsNext reports whether a message has one delivery left, which it may have to get by itself.
func (s *Settings) lastDeliveryIsNext(m *message) bool {
	return s.Deliveries >= aloneFromLimit && m.deliveries()+1 >= uint32(s.Deliveries)
}

// giveAlone is give for a last delivery. A customer with LastAlone gets no message before it or behind it.
func (d *dealing) giveAlone(r *record.Record, f facts) bool {
	d.endBegunShares()
	given := d.give(r, f)
	d.endBegunShares()
	return given
}

// endBegunShares ends the share of each customer with LastAlone who has a message. With the bound Fit, the customer has
// one from another partition.
func (d *dealing) endBegunShares() {
	for i, c := range d.customers {
		if c.LastAlone && (d.shares[i].count > 0 || c.Bound == Fit) {
			d.shares[i].full = true
		}
	}
}
