package tenantlimit

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

var largeTenant, smallTenant = tenancy.NewKey("large"), tenancy.NewKey("small")

// modelBatch is estimated at about 2 ms.
var modelBatch = make([]byte, 500_000)

// model is a broker with one processor, on a virtual clock. Calls reach it through the interceptor. The seed fixes the
// clients and the error of the estimates, but not the random part of each wait.
type model struct {
	api.Broker
	*testing.T
	processor
	rng     *rand.Rand
	service time.Duration // the real cost of a batch
	cpu     chan struct{}
	busy    atomic.Int64 // ns
	foreign float64      // the load from other processes
	wg      sync.WaitGroup
}

func (m *model) Before(c *ops.Call) error {
	m.before(tenancy.OfCaller(c.Caller()), c)
	return nil
}

func (m *model) After(c *ops.Call)                 { m.after(tenancy.OfCaller(c.Caller()), c) }
func (m *model) Throttled(api.Usage) time.Duration { return 0 }
func (m *model) Busy() func()                      { return func() {} }

func (m *model) Append(context.Context, api.AppendRequest) (api.AppendResult, error) {
	m.cpu <- struct{}{}
	time.Sleep(m.service)
	m.busy.Add(int64(m.service))
	<-m.cpu
	return api.AppendResult{}, nil
}

func eachModel(t *testing.T, test func(*model)) {
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) {
			t.Log("seed", seed)
			m := &model{T: t, rng: rand.New(rand.NewPCG(seed, 0)), cpu: make(chan struct{}, 1)}
			m.service = time.Duration(1000+m.rng.IntN(5000)) * time.Microsecond
			m.setTenants([]tenancy.Key{largeTenant, smallTenant})
			t.Cleanup(m.wg.Wait)
			test(m)
		})
	}
}

type modelClients struct {
	stop                   func()
	calls, waited, latency atomic.Int64
}

func (m *model) connect(k tenancy.Key, connections int, pause time.Duration) *modelClients {
	ctx, stop := context.WithCancel(m.Context())
	c := &modelClients{stop: stop}
	who := api.Caller{Principal: api.Principal{Type: api.UserPrincipal, Name: k.Qualify("app")}}
	b := ops.Chain(func(api.Caller) api.Broker { return m }, m)(who)
	for range connections {
		m.wg.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				if err := server.Throttle(context.Background(), b, api.UsesProduce); err != nil {
					m.Errorf("a request was refused: %v", err)
				}
				c.waited.Add(int64(time.Since(began)))
				_, _ = b.Append(ctx, api.AppendRequest{Batch: modelBatch})
				c.calls.Add(1)
				c.latency.Add(int64(time.Since(began)))
				time.Sleep(pause)
			}
		})
	}
	return c
}

func (m *model) flood(k tenancy.Key) *modelClients   { return m.connect(k, 10+m.rng.IntN(20), 0) }
func (m *model) trickle(k tenancy.Key) *modelClients { return m.connect(k, 1, 200*time.Millisecond) }

// run returns the broker's own mean load.
func (m *model) run(d time.Duration) (mean float64) {
	for range d / adjustEvery {
		time.Sleep(adjustEvery)
		load := float64(m.busy.Swap(0)) / float64(adjustEvery)
		m.adjust(func() float64 { return min(load+m.foreign, 1) }, 1)
		mean += load / float64(d/adjustEvery)
	}
	return mean
}

func TestSaturatingTenantLeavesRoomWhileAnotherIsActive(t *testing.T) {
	eachModel(t, func(m *model) {
		k := []tenancy.Key{largeTenant, tenancy.Default}[m.rng.IntN(2)]
		m.flood(k)
		small := m.trickle(smallTenant)
		m.run(5 * time.Second)
		calls, latency := small.calls.Load(), small.latency.Load()
		if load := m.run(10 * time.Second); load < loadTarget-0.1 || load > loadTarget+0.1 {
			m.Errorf("the load is %.2f", load)
		}
		mean := time.Duration((small.latency.Load() - latency) / (small.calls.Load() - calls))
		if mean > 3*m.service || small.waited.Load() > 0 {
			m.Errorf("the small tenant's calls take %v instead of %v, and waited %d ns", mean, m.service, small.waited.Load())
		}
		if m.of(k).throttledFor.Load() == 0 || m.of(smallTenant).throttledFor.Load() > 0 {
			m.Error("the metric names the wrong tenant")
		}
		small.stop()
		m.run(activeFor + 2*time.Second)
		if load := m.run(time.Second); load < 0.98 {
			m.Errorf("the load is %.2f after the small tenant has left", load)
		}
	})
}

func TestNoThrottlingWithoutABenefit(t *testing.T) {
	for name, start := range map[string]func(*model) *modelClients{
		"alone": func(m *model) *modelClients { return m.flood(largeTenant) },
		"no tenants": func(m *model) *modelClients {
			m.setTenants(nil)
			m.trickle(tenancy.Default)
			return m.flood(tenancy.Default)
		},
		"equals": func(m *model) *modelClients {
			m.connect(smallTenant, 8, 0)
			return m.connect(largeTenant, 10, 0)
		},
		"time to spare": func(m *model) *modelClients {
			m.trickle(smallTenant)
			return m.connect(largeTenant, 1, m.service/2)
		},
	} {
		eachModel(t, func(m *model) {
			c := start(m)
			m.run((measuredIntervals + 4) * adjustEvery)
			if waited := c.waited.Load(); waited > 0 {
				m.Errorf("%s: the tenant waited for %v", name, time.Duration(waited))
			}
		})
	}
}

func TestBusyTenantKeepsHalfThoughTheLoadStaysHigh(t *testing.T) {
	eachModel(t, func(m *model) {
		m.foreign = 1
		large := m.flood(largeTenant)
		alone := m.throughput(large)
		m.trickle(smallTenant)
		m.run(20 * time.Second)
		m.expectHalf(large, alone)
		large.stop()
		m.run(2 * unusedMax)
		if m.quota != 0 {
			m.Errorf("a quota of %v outlasts the flood", m.quota)
		}
	})
}

// throughput returns calls per second.
func (m *model) throughput(c *modelClients) float64 {
	const span = 10 * time.Second
	before := c.calls.Load()
	m.run(span)
	return float64(c.calls.Load()-before) / span.Seconds()
}

// expectHalf checks that clients are throttled, but to no less than half of what they get alone.
func (m *model) expectHalf(c *modelClients, alone float64) {
	m.Helper()
	if kept := m.throughput(c) / alone; kept < 0.5 || kept > 0.8 {
		m.Errorf("the tenant keeps %.2f of its throughput", kept)
	}
}

func TestTrafficThatBeginsLateInAnIntervalKeepsHalf(t *testing.T) {
	eachModel(t, func(m *model) {
		m.foreign = 1
		m.trickle(smallTenant)
		m.run(time.Second)
		time.Sleep(adjustEvery * 3 / 4)
		large := m.flood(largeTenant)
		time.Sleep(adjustEvery / 4)
		m.adjust(func() float64 { return 1 }, 1)
		m.run(5 * time.Second)
		m.expectHalf(large, 1/m.service.Seconds())
	})
}

func TestDipOfTheLoadDoesNotDiscardAMeasurement(t *testing.T) {
	p := processor{measuring: measuredIntervals}
	p.setTenants([]tenancy.Key{largeTenant})
	for i := range measuredIntervals {
		p.of(largeTenant).charge(adjustEvery)
		p.of(largeTenant).sample(time.Time{}, adjustEvery)
		p.measure(i < measuredIntervals-1)
	}
	if p.floor != keptMin {
		t.Errorf("the floor is %v, want %v", p.floor, keptMin)
	}
}

func TestDemandThatGrowsUnderAQuotaIsMeasuredAgain(t *testing.T) {
	eachModel(t, func(m *model) {
		time.Sleep(time.Until(time.Now().Truncate(measureEvery).Add(measureEvery - 10*time.Second)))
		m.foreign = 1
		m.trickle(smallTenant)
		modest := m.connect(largeTenant, 1, 4*m.service)
		m.run(5 * time.Second)
		if m.quota == 0 {
			m.Fatal("there is no quota")
		}
		modest.stop()
		large := m.flood(largeTenant)
		m.run(5*time.Second + measuredIntervals*adjustEvery)
		m.expectHalf(large, 1/m.service.Seconds())
	})
}
