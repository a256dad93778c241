package main

// The tables of the sweep. To add a value or a dimension, add it to dimensions, let it set a field of trial, and name
// in sensible what it cannot be combined with.

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/chaos/soak/internal/covering"
)

// trial is one application beside a neighbour, on a kind of cluster, through at most one event.
type trial struct {
	traffic
	neighbour          *traffic // may be nil
	memoryLimit        int64    // 0: none
	volume, tls, mixed bool
	events             []event // one of them is drawn from the seed
	moves              bool    // the event starts the applications again, as on a second cluster
	seed               uint64
}

type dimension struct {
	name   string
	values []value
}

type value struct {
	name string
	set  func(*trial)
	// needs returns what the machine lacks for the value. It may be nil.
	needs func() error
}

func unchanged(*trial) {}

var dimensions = []dimension{
	{"client", clientValues()},
	{"size", []value{
		{name: "100B", set: func(t *trial) { t.size = 100 }},
		{name: "30KB", set: func(t *trial) { t.size = 30_000 }},
		{name: "500KB", set: func(t *trial) { t.size = 500_000 }},
		{name: "10MB", set: func(t *trial) { t.size = 10_000_000 }},
		{name: "16MB", set: func(t *trial) { t.size = 16_000_000 }},
	}},
	{"compression", []value{
		{name: "none", set: unchanged},
		{name: "zstd", set: func(t *trial) { t.compressed = true }},
	}},
	{"rate", []value{
		{name: "rare", set: func(t *trial) { t.pause = 10 * time.Second }},
		{name: "steady", set: func(t *trial) { t.pause = steadyPause }},
		{name: "full", set: func(t *trial) { t.pause, t.burst = steadyPause, true }},
	}},
	{"readers", []value{
		{name: "1", set: func(t *trial) { t.readers = 1 }},
		{name: "12", set: func(t *trial) { t.readers = 12 }},
		{name: "60", set: func(t *trial) { t.readers = 60 }},
	}},
	{"pace", []value{
		{name: "fast", set: unchanged},
		{name: "slow", set: func(t *trial) { t.task = slowTask }},
	}},
	{"prefetch", []value{
		{name: "small", set: func(t *trial) { t.smallPrefetch = true }},
		{name: "large", set: unchanged},
		{name: "unlimited", set: func(t *trial) { t.unlimitedPrefetch = true }},
	}},
	{"position", []value{
		{name: "live", set: unchanged},
		{name: "behind", set: func(t *trial) { t.behind = true }},
		{name: "uncached", set: func(t *trial) { t.behind, t.uncached = true, true }},
	}},
	{"log", []value{
		{name: "new", set: unchanged},
		{name: "trimmed", set: func(t *trial) { t.shape = &trimmedLog }},
		{name: "compacted", set: func(t *trial) { t.shape = &compactedLog }},
		{name: "aborted", set: func(t *trial) { t.shape = &logWithAborts }},
		{name: "tiered", set: func(t *trial) { t.shape = &tieredLog }},
		{name: "crowded", set: func(t *trial) { t.shape = &crowdedLog }},
		{name: "unsettled", set: func(t *trial) { t.shape = &unsettledLog }},
	}},
	{"neighbour", []value{
		{name: "none", set: unchanged},
		neighbourValue("trickle", traffic{driver: &franzDriver, size: 100, pause: 500 * time.Millisecond, readers: 1}),
		neighbourValue("bulk-writer", traffic{driver: &franzDriver, size: 500_000, pause: 25 * time.Millisecond}),
		neighbourValue("slow-reader",
			traffic{driver: &mqttDriver, size: 500_000, pause: steadyPause, burst: true, readers: 6, task: slowTask}),
		neighbourValue("full-workers",
			traffic{driver: &pikaDriver, size: 100_000, pause: steadyPause, behind: true, readers: 40, task: slowTask}),
		neighbourValue("fan-out", traffic{driver: &fanOutDriver, size: 1_000_000, pause: time.Second, readers: 1}),
		neighbourValue("delays", traffic{driver: &delayDriver, size: 300, pause: steadyPause, burst: true, readers: 1}),
	}},
	{"memory", []value{
		{name: "512MiB", set: func(t *trial) { t.memoryLimit = 512 << 20 }},
		{name: "1GiB", set: func(t *trial) { t.memoryLimit = 1 << 30 }},
		{name: "unlimited", set: unchanged},
	}},
	{"disk", []value{
		{name: "fast", set: unchanged},
		{"volume", func(t *trial) { t.volume = true }, needRoot("mkfs.ext4", "/dev/fuse", "/dev/loop-control")},
	}},
	{"tls", []value{
		{name: "off", set: unchanged},
		{name: "on", set: func(t *trial) { t.tls = true }},
	}},
	{"releases", []value{
		{name: "one", set: unchanged},
		{name: "mixed", set: func(t *trial) { t.mixed = true }},
	}},
	{"event", []value{
		{name: "none", set: unchanged},
		eventValue("restart", "rolling-restart|broker-down|deployment|crash", nil),
		eventValue("network", "network-.*|link-.*|packet-.*", needRoot("ip", "tc")),
		eventValue("stall", "disk-.*|cpu-.*", needRoot("ip", "strace")),
		moveValue("restore", (*soak).restore),
		moveValue("switchover", (*soak).switchOver),
		moveValue("recovery", (*soak).recoverQuorum),
	}},
}

// sensible is called for each two values, with the other fields zero.
func (t *trial) sensible() bool {
	if t.driver == nil {
		return slices.ContainsFunc(drivers, t.suits)
	}
	return t.suits(t.driver)
}

func (t *trial) suits(d *driver) bool {
	needsKafkaLog := t.compressed || t.shape == &compactedLog || t.shape == &logWithAborts
	tooLarge := d.sizeMax > 0 && t.size > d.sizeMax
	needsAMQP, speaksAMQP := t.unlimitedPrefetch || t.shape == &unsettledLog, d == &amqpDriver || d == &pikaDriver
	if needsAMQP && !speaksAMQP || t.shape == &crowdedLog && d != &mqttDriver {
		return false
	}
	return !tooLarge && (d.kafkaLog || !needsKafkaLog) && !(d.fixedPrefetch && t.smallPrefetch)
}

// situations are covered in addition to all pairs. Brokers protect and tune themselves only where several values
// coincide, which pairs leave to chance. Each situation occurs with all pairs of values of the crossed dimensions. All
// brokers run the same build, because one of them has most of the load.
var situations = []struct {
	values  string
	crossed [][2]string
}{
	{ // Readers hold more than the brokers can buffer. Under more pressure, all builds fail and none differs.
		"readers=12,pace=slow,prefetch=large,position=behind,size=30KB+500KB+10MB+16MB,memory=1GiB," +
			"rate=rare+steady,neighbour=none+trickle,disk=fast,releases=one,event=none",
		[][2]string{{"client", "size"}, {"client", "log"}},
	},
	{ // A replay shares the disk with a writer, and no task limits its speed.
		"readers=1,pace=fast,prefetch=large,position=uncached,size=30KB+500KB+10MB+16MB,compression=none," +
			"rate=rare+steady,neighbour=trickle+bulk-writer,releases=one,event=none",
		[][2]string{{"neighbour", "client"}, {"neighbour", "disk"}},
	},
}

func clientValues() (values []value) {
	for _, d := range drivers {
		values = append(values, value{d.name, func(t *trial) { t.driver = d }, d.needs})
	}
	return values
}

func neighbourValue(name string, neighbour traffic) value {
	return value{name: name, set: func(t *trial) { t.neighbour = &neighbour }, needs: neighbour.driver.needs}
}

// eventValue stands for the events of the schedule whose names match a pattern.
func eventValue(name, pattern string, needs func() error) value {
	events := slices.DeleteFunc(slices.Clone(schedule), func(e event) bool { return !matchesName(pattern, e.name) })
	return value{name, func(t *trial) { t.events = events }, needs}
}

// moveValue stands for an event that stops the applications, and that the schedule therefore lacks.
func moveValue(name string, play func(*soak, context.Context) error) value {
	return value{name: name, set: func(t *trial) { t.events, t.moves = []event{{name: name, play: play}}, true }}
}

func describeDimensions() string {
	all, _ := parseChoice("")
	return "\n" + strings.ReplaceAll(formatChoice(all), ",", "\n")
}

func dimensionIndex(name string) int {
	return slices.IndexFunc(dimensions, func(d dimension) bool { return d.name == name })
}

// parseChoice reads the format of -values. A dimension that is not named keeps all its values.
func parseChoice(text string) (covering.Choice, error) {
	var c covering.Choice
	for _, d := range dimensions {
		c = append(c, 1<<len(d.values)-1)
	}
	for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		name, values, _ := strings.Cut(part, "=")
		d := dimensionIndex(name)
		if d < 0 {
			return nil, fmt.Errorf("there is no dimension %q", name)
		}
		c[d] = 0
		for wanted := range strings.SplitSeq(values, "+") {
			v := slices.IndexFunc(dimensions[d].values, func(v value) bool { return v.name == wanted })
			if v < 0 {
				return nil, fmt.Errorf("%s has no value %q", name, wanted)
			}
			c[d] |= 1 << v
		}
	}
	return c, nil
}

func formatChoice(c covering.Choice) string {
	var parts []string
	for i, d := range dimensions {
		var names []string
		for j, v := range d.values {
			if c[i]>>j&1 == 1 {
				names = append(names, v.name)
			}
		}
		parts = append(parts, d.name+"="+strings.Join(names, "+"))
	}
	return strings.Join(parts, ",")
}

func newTrial(row covering.Choice, seed uint64) *trial {
	t := &trial{seed: seed}
	for i, d := range dimensions {
		d.values[row.Value(i)].set(t)
	}
	return t
}

func parseTrial(text string, seed uint64) (*trial, error) {
	row, err := parseChoice(text)
	if err != nil {
		return nil, err
	}
	return newTrial(row, seed), nil
}

// event returns one without a play function if the trial has none.
func (t *trial) event() event {
	if len(t.events) == 0 {
		return event{name: "no event"}
	}
	return t.events[rand.New(rand.NewPCG(t.seed, 1)).IntN(len(t.events))]
}

func newSpace(values covering.Choice) covering.Space {
	return covering.NewSpace(values, func(a, va, b, vb int) bool {
		var t trial
		dimensions[a].values[va].set(&t)
		dimensions[b].values[vb].set(&t)
		return t.sensible()
	})
}

// situationsIn returns the combinations of the table that the space has.
func situationsIn(space covering.Space) (wanted []covering.Choice, _ error) {
	for _, s := range situations {
		within, err := parseChoice(s.values)
		if err != nil {
			return nil, err
		}
		for _, names := range s.crossed {
			wanted = append(wanted, space.Cross(within, dimensionIndex(names[0]), dimensionIndex(names[1]))...)
		}
	}
	return wanted, nil
}
