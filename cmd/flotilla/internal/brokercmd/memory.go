package brokercmd

import (
	"errors"
	"os"
	"runtime/debug"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

const (
	memoryLimitMin = 64 << 20
	// memoryAdvised is the lowest limit per broker that is tested under overload.
	memoryAdvised = 512 << 20
)

// memoryLimit is the flag --memory-limit. Its zero value is auto.
type memoryLimit struct {
	stated bool
	bytes  cli.ByteSize // 0: none
	err    error        // from reading the cgroup
}

func (m *memoryLimit) register(fs *pflag.FlagSet) {
	fs.Var(m, "memory-limit",
		"memory of the process, from which buffer sizes and GOMEMLIMIT are derived; auto: the cgroup's limit; 0: no limit")
}

func (m *memoryLimit) Type() string { return m.bytes.Type() }

func (m *memoryLimit) String() string {
	if !m.stated {
		return "auto"
	}
	return m.bytes.String()
}

func (m *memoryLimit) Set(s string) error {
	if m.stated = s != "auto"; !m.stated {
		return nil
	}
	err := m.bytes.Set(s)
	if err == nil && m.bytes != 0 && m.bytes < memoryLimitMin {
		return errors.New("it must be auto, 0, or at least 64MiB")
	}
	return err
}

// detect reads the cgroup's limit unless the flag states one.
func (m *memoryLimit) detect() {
	if !m.stated {
		limit, err := broker.CgroupMemoryLimit(os.DirFS("/"))
		m.bytes, m.err = cli.ByteSize(limit), err
	}
}

// runtimeLimit is Go's memory limit. A quarter of the memory is left for what the kernel also charges to the cgroup: the
// program's code, socket buffers and the page cache.
func runtimeLimit(limit int64) int64 { return limit / 4 * 3 }

// apply sets Go's memory limit and logs the budgets of one broker.
func (m *memoryLimit) apply(log hclog.Logger, budgets broker.MemoryLimits) {
	if m.err != nil {
		log.Warn("cannot read the cgroup's memory limit: set --memory-limit", "error", m.err)
	}
	if m.bytes == 0 {
		return
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(runtimeLimit(int64(m.bytes)))
	}
	source := "cgroup"
	if m.stated {
		source = "--memory-limit"
	}
	log.Info("memory is limited", "limit", cli.CompactIEC(int64(m.bytes)), "source", source,
		"gomemlimit", cli.CompactIEC(debug.SetMemoryLimit(-1)), "request_bytes", cli.CompactIEC(budgets.RequestBytes),
		"inflight_bytes", cli.CompactIEC(budgets.InflightBytes), "tail_cache_bytes", cli.CompactIEC(budgets.TailCacheBytes),
		"fetch_bytes", cli.CompactIEC(int64(budgets.FetchBytes)))
	if budgets.LimitBytes < memoryAdvised {
		log.Warn("with less than 512 MiB per broker, overload can exhaust the memory")
	}
}

// setMemory derives the budgets from the memory limit, except for those that the operator has set.
func (o *brokerOptions) setMemory(cfg *broker.Config) {
	cfg.Memory.MaxMessageBytes = int(o.maxMessage)
	cfg.FitMemory(int64(o.memory.bytes))
	cfg.MeasureMemory = o.memory.meter(1)
	choose := func(flag string, stated cli.ByteSize, derived int64) int64 {
		if o.memory.bytes == 0 || o.changed(flag) {
			return int64(stated)
		}
		return derived
	}
	m := &cfg.Memory
	m.InflightBytes = choose("inflight-bytes", o.inflight, m.InflightBytes)
	m.RequestBytes = choose("request-bytes", o.requests, m.RequestBytes)
	m.TailCacheBytes = choose("tail-cache-bytes", o.tailCache, m.TailCacheBytes)
	m.FetchBytes = int(choose("fetch-bytes", o.fetch, int64(m.FetchBytes)))
	cfg.Compaction.MemoryBytes = choose("compact-memory", o.compactMemory, cfg.Compaction.MemoryBytes)
}
