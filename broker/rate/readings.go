package rate

// Reading is a total, and how fast it changes.
type Reading struct {
	Total     int64   `json:",omitempty"`
	PerSecond float64 `json:",omitempty"`
}

// Plus returns the sum of two readings.
func (r Reading) Plus(other Reading) Reading {
	return Reading{r.Total + other.Total, r.PerSecond + other.PerSecond}
}

// Readings has a Reading for each Kind. A list from a broker of another release may be shorter or longer, so use Of. A
// list does not change once it is made.
type Readings []Reading

// Of returns the sum of the readings of some kinds.
func (r Readings) Of(some ...Kind) (sum Reading) {
	for _, kind := range some {
		if int(kind) < len(r) {
			sum = sum.Plus(r[kind])
		}
	}
	return sum
}

// Deliveries returns the sum of all kinds of deliveries.
func (r Readings) Deliveries() Reading { return r.Of(Delivered, DeliveredNoAck, Got, GotNoAck) }

// Plus returns the sums of two lists, such as those of two partitions or brokers.
func (r Readings) Plus(other Readings) Readings {
	if len(r) == 0 {
		return other
	}
	if len(other) == 0 {
		return r
	}
	sum := make(Readings, kinds)
	for kind := range kinds {
		sum[kind] = r.Of(kind).Plus(other.Of(kind))
	}
	return sum
}
