package charges

import (
	"io"
	"net/http"
	"regexp"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
)

var poolGauge = regexp.MustCompile(`(?m)^flotilla_memory_pool_used_bytes\{.*\} (\S+)$`)

// gauges adds up all pools of the broker, as its metrics report them.
func (f *fixture) gauges() (bytes int64) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + f.cluster.Broker(1).MetricsAddr() + "/metrics")
	f.must(err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	f.must(err)
	for _, found := range poolGauge.FindAllSubmatch(page, -1) {
		used, err := strconv.ParseFloat(string(found[1]), 64)
		f.must(err)
		bytes += int64(used)
	}
	return bytes
}

// checkGauges is check for structures that are charged to other pools than those of the topology.
func (f *fixture) checkGauges(build func()) {
	f.Helper()
	before := f.gauges()
	pooltest.CheckCharge(f, func() (keep any, charged int64) {
		build()
		return nil, f.gauges() - before
	})
}
