package queue

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/tracetest"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// TestTraces plays the stories in testdata. What comes of an event: "->" the answer, "=" the new state. A delivery is
// written OFFSET/TURN.
//
//	send N [due=D] [expires=D]        producers append N messages, which are due after D, and expire after D
//	take N [lock=D]                   a worker takes up to N
//	accept OFFSET/TURN [strict]       ... and says what became of one
//	release OFFSET/TURN [D]
//	return OFFSET/TURN
//	extend OFFSET/TURN D [strict]
//	look UPTO PRIORITY:WAS>FROM+LEFT  the leader has looked at messages, and moves lanes ...
//	     ... give=OFFSET              ... and gives out one of them
//	purge, forget, seek OFFSET        an operator's commands
//	out N                             the leader writes those N messages to a page that are due last ...
//	back N                            ... and has the first N of the oldest page back
//	save, restore                     the position goes to another subscription, and comes back
//	begin OFFSET                      the first worker says where the subscription begins
//	switch [end=OFFSET]               a mirror that ends there copies the state, and the story goes on in the mirror
//	wait D                            time passes
func TestTraces(t *testing.T) {
	tracetest.Play(t, func(t *testing.T) func(string) []string {
		tr := &tracer{t: t, m: NewMachine(nil), now: time.UnixMilli(0), due: map[record.Offset]time.Time{},
			expires: map[record.Offset]int64{}, log: map[raftlog.Index][]byte{}}
		return func(event string) []string { return tr.play(strings.Fields(event)) }
	})
}

// tracer plays one story on a machine.
type tracer struct {
	Records
	t       *testing.T
	m       *Machine
	now     time.Time
	end     record.Offset // of the log
	due     map[record.Offset]time.Time
	expires map[record.Offset]int64
	state   string
	log     map[raftlog.Index][]byte // the commands
}

// Command implements Records.
func (tr *tracer) Command(i raftlog.Index) ([]byte, error) { return tr.log[i], nil }

func (tr *tracer) play(w []string) (out []string) {
	strict := w[len(w)-1] == "strict"
	if strict {
		w = w[:len(w)-1]
	}
	switch w[0] {
	case "send":
		for range tr.int(w[1]) {
			for _, x := range w[2:] {
				if in, ok := strings.CutPrefix(x, "expires="); ok {
					tr.expires[tr.end] = tr.now.Add(tr.duration(in)).UnixMilli()
				} else {
					tr.due[tr.end] = tr.now.Add(tr.duration(strings.TrimPrefix(x, "due=")))
				}
			}
			tr.end++
		}
		return nil
	case "wait":
		tr.now = tr.now.Add(tr.duration(w[1]))
	case "take":
		lock := 30 * time.Second
		if len(w) > 2 {
			lock = tr.duration(strings.TrimPrefix(w[2], "lock="))
		}
		ev := tr.take(tr.int(w[1]), lock)
		answer := "->"
		for i, g := range tr.apply(ev).Given {
			answer += fmt.Sprintf(" %d/%d", ev.Give[i].Offset, g.Turn)
			if uint32(g.Turn) != g.Count {
				answer += fmt.Sprintf(" (delivery %d)", g.Count)
			}
		}
		out = append(out, answer)
	case "look":
		out = append(out, tr.look(w)...)
	case "out":
		ev := &PageOut{}
		tr.m.view("", func(g *group, _ int64) {
			for _, m := range g.due {
				ev.List = append(ev.List, Waiting{Later{m.offset, m.free}, m.facts})
			}
		})
		if ev.List = lastDue(ev.List, tr.int(w[1])); tr.apply(ev).Stale {
			out = append(out, "-> stale")
		}
	case "back":
		tr.back(tr.int(w[1]))
	case "switch":
		tr.switchOver(w[1:])
	case "purge":
		tr.apply(&Purge{UpTo: tr.end})
	case "forget":
		tr.apply(&Forget{})
	case "save":
		tr.apply(&Copy{Group: "saved"})
	case "restore":
		tr.apply(&Copy{From: "saved"})
	case "seek", "begin":
		tr.apply(&Seek{To: record.Offset(tr.int(w[1])), Begin: w[0] == "begin"})
	default:
		verb, ok := map[string]Verb{"accept": Accept, "release": Release, "return": Return, "extend": Extend}[w[0]]
		if !ok {
			tr.t.Fatalf("no verb %q", w[0])
		}
		offset, turn, _ := strings.Cut(w[1], "/")
		it := Item{Offset: record.Offset(tr.int(offset)), Turn: uint16(tr.int(turn)), Verb: verb, Strict: strict}
		if len(w) > 2 {
			it.Ms = tr.duration(w[2]).Milliseconds()
		}
		out = append(out, "-> "+[]string{"done", "lost", "over"}[tr.apply(&Settle{Items: []Item{it}}).Outcomes[0]])
	}
	if state := tr.describe(); state != tr.state {
		tr.state = state
		out = append(out, "= "+state)
	}
	return out
}

// take is what a leader proposes for one worker.
func (tr *tracer) take(most int, lock time.Duration) *Take {
	ev := &Take{}
	tr.m.mu.RLock()
	defer tr.m.mu.RUnlock()
	g := tr.m.groups[""]
	if g == nil {
		g = newGroup()
	}
	var offsets []record.Offset
	g.free(tr.now.UnixMilli(), func(m *message) bool {
		offsets = append(offsets, m.offset)
		return len(offsets) < most
	})
	slices.Sort(offsets)
	ev.Next, ev.UpTo = g.next, g.next
	for ; len(offsets) < most && ev.UpTo < tr.end; ev.UpTo++ {
		if due := tr.due[ev.UpTo]; due.After(tr.now) {
			ev.Later = append(ev.Later, Later{Offset: ev.UpTo, Due: due.UnixMilli()})
			continue
		}
		offsets = append(offsets, ev.UpTo)
	}
	for _, o := range offsets {
		ev.Give = append(ev.Give, Give{Offset: o, LockMs: lock.Milliseconds()})
		ev.Facts = append(ev.Facts, facts{expires: tr.expires[o]})
	}
	for _, l := range ev.Later {
		ev.Facts = append(ev.Facts, facts{expires: tr.expires[l.Offset]})
	}
	return ev
}

func (tr *tracer) back(n int) {
	var p page
	tr.m.view("", func(g *group, _ int64) { p = g.pages[0] })
	list, err := readPage(tr, p)
	if err != nil {
		tr.t.Fatal(err)
	}
	turn := Turn{place: p.place, Read: p.read, Left: p.left - n}
	for _, l := range list[:n] {
		turn.List = append(turn.List, l.Waiting)
	}
	if turn.Left > 0 {
		turn.Due, turn.Oldest = list[n].Due, list[n].oldest
	}
	tr.apply(&PageIn{Turns: []Turn{turn}})
}

func (tr *tracer) look(w []string) (out []string) {
	ev := &Take{UpTo: record.Offset(tr.int(w[1]))}
	tr.m.view("", func(g *group, _ int64) { ev.Next = g.next })
	for _, x := range w[2:] {
		if o, ok := strings.CutPrefix(x, "give="); ok {
			ev.Give = append(ev.Give, Give{Offset: record.Offset(tr.int(o)), LockMs: 30_000})
			continue
		}
		var l Lane
		if _, err := fmt.Sscanf(x, "%d:%d>%d+%d", &l.Priority, &l.Was, &l.From, &l.Left); err != nil {
			tr.t.Fatalf("%s: %v", x, err)
		}
		ev.Lanes = append(ev.Lanes, l)
	}
	res := tr.apply(ev)
	if res.Stale {
		return []string{"-> stale"}
	}
	for i, g := range res.Given {
		out = append(out, fmt.Sprintf("-> %d/%d", ev.Give[i].Offset, g.Turn))
	}
	return out
}

func (tr *tracer) apply(ev Event) Result {
	index, cmd := raftlog.Index(len(tr.log)+1), encodeCommand([][]byte{encodeEvent(ev)})
	tr.log[index] = cmd
	results, ok := tr.m.Apply(cmd, tr.now, index).([]Result)
	if !ok || len(results) != 1 {
		tr.t.Fatalf("%T came to no result", ev)
	}
	// The story goes on from a checkpoint, so it fails if the checkpoint lacks a part of the state.
	checkpoint, err := tr.m.Checkpoint()
	if err == nil {
		err = tr.m.Restore(checkpoint)
	}
	if err != nil {
		tr.t.Fatal(err)
	}
	return results[0]
}

func (tr *tracer) int(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		tr.t.Fatal(err)
	}
	return n
}

func (tr *tracer) duration(s string) time.Duration {
	d, err := time.ParseDuration(s)
	if err != nil {
		tr.t.Fatal(err)
	}
	return d
}

func (tr *tracer) describe() string {
	tr.m.mu.RLock()
	defer tr.m.mu.RUnlock()
	g := tr.m.groups[""]
	if g == nil {
		return "unused"
	}
	text := fmt.Sprintf("next %d", g.next)
	for _, p := range slices.Backward(slices.Sorted(maps.Keys(g.lanes))) {
		text += fmt.Sprintf(" | priority %d: %d from %d on", p, g.lanes[p].left, g.lanes[p].from)
	}
	for _, p := range g.pages {
		text += fmt.Sprintf(" | page: %d from %d on, due in %v", p.left, p.oldest,
			time.Duration(p.due-tr.now.UnixMilli())*time.Millisecond)
	}
	for _, offset := range slices.Sorted(maps.Keys(g.open)) {
		m := g.open[offset]
		left := time.Duration(m.free-tr.now.UnixMilli()) * time.Millisecond
		switch {
		case left <= 0:
			text += fmt.Sprintf(" | %d free", offset)
		case m.locked:
			text += fmt.Sprintf(" | %d/%d locked for %v", offset, m.turn, left)
		default:
			text += fmt.Sprintf(" | %d waits for %v", offset, left)
		}
	}
	return text
}
