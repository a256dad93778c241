package statistics

import (
	"fmt"
	"math"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

// windowMinutes are the periods of the moving averages.
var windowMinutes = [...]float64{1, 5, 15}

// load has the exponential moving averages of a counter's increase per minute.
type load struct {
	counter  *atomic.Int64
	last     int64
	averages [len(windowMinutes)]float64
}

// loads are the topics below load/.
type loads struct {
	at     time.Time
	byName map[string]*load
}

func newLoads(c *mqtt.Counters, now time.Time) loads {
	byName := map[string]*load{"connections": {counter: &c.Connections}, "publish/dropped": {counter: &c.Dropped}}
	for direction, f := range flows(c) {
		byName["messages/"+direction] = &load{counter: &f.Packets}
		byName["bytes/"+direction] = &load{counter: &f.Bytes}
		byName["publish/"+direction] = &load{counter: &f.Messages}
	}
	return loads{at: now, byName: byName}
}

func (all *loads) advance(now time.Time) {
	minutes := now.Sub(all.at).Minutes()
	all.at = now
	if minutes <= 0 {
		return
	}
	for _, l := range all.byName {
		count := l.counter.Load()
		rate := float64(count-l.last) / minutes
		l.last = count
		for i, window := range windowMinutes {
			l.averages[i] = rate + math.Exp(-minutes/window)*(l.averages[i]-rate)
		}
	}
}

func (all *loads) values() map[string]string {
	values := map[string]string{}
	for name, l := range all.byName {
		for i, window := range windowMinutes {
			values[fmt.Sprintf("load/%s/%gmin", name, window)] = strconv.FormatFloat(l.averages[i], 'f', 2, 64)
		}
	}
	return values
}
