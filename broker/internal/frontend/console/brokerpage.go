package console

import (
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// gauge is how much of a resource a broker uses.
type gauge struct {
	Title, Text string
	// Percent is the used share of the limit, and at most 100.
	Percent int64
}

// gaugesOf takes the history of one broker. It leaves out the resources whose limits are unknown.
func gaugesOf(h history) (gauges []gauge) {
	now := func(m api.Measure) int64 { return last(h.sum(m, nil)) }
	add := func(title string, used, limit int64, text func(percent int64) string) {
		if limit > 0 {
			percent := 100 * used / limit
			gauges = append(gauges, gauge{title, text(percent), min(percent, 100)})
		}
	}
	add("CPU", now(api.CPUUsed), now(api.CPULimit), func(percent int64) string {
		return fmt.Sprintf("%d%% of %s", percent, cores(now(api.CPULimit)))
	})
	add("Memory", now(api.MemoryUsed), now(api.MemoryLimit), func(percent int64) string {
		return fmt.Sprintf("%s (%d%%) of %s", bytesOf(now(api.MemoryUsed)), percent, bytesOf(now(api.MemoryLimit)))
	})
	diskUsed := max(0, now(api.DiskTotal)-now(api.DiskFree))
	add("Disk", diskUsed, now(api.DiskTotal), func(percent int64) string {
		return fmt.Sprintf("%s (%d%%) used, %s free", bytesOf(diskUsed), percent, bytesOf(now(api.DiskFree)))
	})
	return gauges
}

// ofBroker returns the series that one broker has reported.
func (h history) ofBroker(id api.BrokerID) history {
	return slices.DeleteFunc(slices.Clone(h), func(s api.Series) bool { return s.Broker != id })
}

// brokerView is the page of one broker.
type brokerView struct {
	brokerCard
	Charts  []chart
	Command string
}

func brokerPage(q *request) (any, string, error) {
	id, err := form{"broker": q.FormValue("id")}.broker()
	if err != nil {
		return nil, "", err
	}
	title := fmt.Sprint("Broker ", id)
	st, err := q.broker.Status(q.Context())
	if err != nil {
		return nil, title, err
	}
	i := slices.IndexFunc(st.Brokers, func(b api.BrokerStatus) bool { return b.ID == id })
	if i < 0 {
		return nil, title, api.Errorf(api.CodeUnknownBroker, "the cluster has no broker %d", id)
	}
	series, err := q.broker.History(q.Context(),
		api.HistoryRequest{Type: api.ResourceCluster, Points: api.HistoryPoints})
	if err != nil {
		return nil, title, err
	}
	h := history(series).ofBroker(id)
	v := &brokerView{brokerCard: cardOf(&st, st.Brokers[i], h), Command: command("cluster", "status")}
	if limit := last(h.sum(api.CPULimit, nil)); limit > 0 {
		v.Charts = append(v.Charts, q.chart("CPU", h.sum(api.CPUUsed, nil), inCores.upTo(limit)))
	}
	if limit := last(h.sum(api.MemoryLimit, nil)); limit > 0 {
		v.Charts = append(v.Charts, q.chart("Memory", h.sum(api.MemoryUsed, nil), inBytes.upTo(limit)))
	}
	if len(h) > 0 { // an offline broker has no history, which is not the same as no traffic
		v.Charts = append(v.Charts, q.trafficCharts(h)...)
	}
	return v, title, nil
}
