package txn

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/tracetest"
)

// TestTraces plays the stories in testdata. What comes of an event: "->" the answer, "*" what the coordinator is to do,
// "=" the new state of the transactional ID, which is called x.
//
//	init [as=PRODUCER/EPOCH]            a client asks for a producer ID, or for its next epoch
//	add PRODUCER/EPOCH PARTITION...     partitions take part
//	commit|abort PRODUCER/EPOCH [v4]    a client ends its transaction: as from EndTxn 5 on, or (v4) as before
//	timeout [number=N]                  the transaction is not ended in time
//	done [number=N]                     all markers are written
//	wait DURATION, forget AGE           IDs that were not used for so long
//
// Producer IDs that are given out are 100, 101, ... Epoch e+N is written as it is: "max" is the highest that a client
// gets.
func TestTraces(t *testing.T) {
	tracetest.Play(t, func(t *testing.T) func(string) []string {
		tr := &tracer{t: t, m: NewMachine(nil), now: time.UnixMilli(0), spare: 100}
		return func(event string) []string { return tr.play(strings.Fields(event)) }
	})
}

// tracer plays one story on a machine.
type tracer struct {
	t     *testing.T
	m     *Machine
	now   time.Time
	spare int64
	state string
}

func (tr *tracer) play(w []string) []string {
	var out []string
	tr.m.observe(func(_ *producer, actions []Action) {
		for _, a := range actions {
			out = append(out, "* "+[]string{"", "its timeout starts", "write markers", "completed"}[a])
		}
	})
	ev := tr.event(w)
	if ev == nil {
		return nil
	}
	res := tr.apply(ev)
	if res.NeedsSpare {
		ev = tr.withSpare(ev)
		if again := tr.apply(ev); again.NeedsSpare {
			tr.t.Fatalf("%v: a spare producer ID is not enough", w)
		} else {
			res = again
		}
	}
	if answered(ev) {
		answer := fmt.Sprintf("-> %d/%s", res.ProducerID, epochText(res.Epoch))
		if res.Err != nil {
			answer = "-> " + res.Err.Code.String()
		}
		out = append([]string{answer}, out...)
	}
	if state := tr.describe(); state != tr.state {
		tr.state = state
		out = append(out, "= "+state)
	}
	return out
}

func (tr *tracer) apply(ev Event) Result {
	results, ok := tr.m.Apply(EncodeCommand(Limits{}, ev), tr.now, 1).([]Result)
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

func answered(ev Event) bool {
	switch ev.(type) {
	case *Init, *Register, *End:
		return true
	}
	return false
}

func (tr *tracer) withSpare(ev Event) Event {
	switch e := ev.(type) {
	case *Init:
		e.Spare = tr.spare
	case *End:
		e.Spare = tr.spare
	case *Abort:
		e.Spare = tr.spare
	}
	tr.spare++
	return ev
}

func (tr *tracer) event(w []string) Event {
	number := uint64(0)
	tr.m.view("x", func(p *producer) {
		if p != nil {
			number = p.number
		}
	})
	if s, ok := strings.CutPrefix(w[len(w)-1], "number="); ok {
		number = uint64(tr.int(s))
	}
	switch w[0] {
	case "init":
		id := nobody
		if len(w) > 1 {
			id = tr.identity(strings.TrimPrefix(w[1], "as="))
		}
		return &Init{ID: "x", TimeoutMs: 60_000, ProducerID: id.producerID, Epoch: id.epoch, Spare: -1}
	case "add":
		id := tr.identity(w[1])
		e := &Register{ID: "x", ProducerID: id.producerID, Epoch: id.epoch}
		for _, name := range w[2:] {
			topic, partition, _ := strings.Cut(name, "/")
			e.Partitions = append(e.Partitions,
				Participant{TopicPartition: api.TopicPartition{Topic: topic, Partition: int32(tr.int(partition))}, ID: 1})
		}
		return e
	case "commit", "abort":
		id := tr.identity(w[1])
		return &End{ID: "x", ProducerID: id.producerID, Epoch: id.epoch, Commit: w[0] == "commit",
			Raise: w[len(w)-1] != "v4", Spare: -1}
	case "timeout":
		return &Abort{ID: "x", Number: number, Spare: -1}
	case "done":
		return &Done{ID: "x", Number: number}
	case "epoch": // sets the state as if so many transactions had been before
		tr.m.producers["x"].epoch = tr.identity("0/" + w[1]).epoch
		tr.state = tr.describe()
		return nil
	case "wait", "forget":
		d, err := time.ParseDuration(w[1])
		if err != nil {
			tr.t.Fatal(err)
		}
		if w[0] == "forget" {
			return &Forget{Before: tr.now.Add(-d).UnixMilli()}
		}
		tr.now = tr.now.Add(d)
		return nil
	}
	tr.t.Fatalf("no verb %q", w[0])
	return nil
}

func (tr *tracer) int(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		tr.t.Fatal(err)
	}
	return n
}

func (tr *tracer) identity(s string) identity {
	id, epoch, _ := strings.Cut(s, "/")
	if epoch == "max" {
		return identity{int64(tr.int(id)), epochMax}
	}
	return identity{int64(tr.int(id)), int16(tr.int(epoch))}
}

func epochText(e int16) string {
	switch {
	case e == epochMax:
		return "max"
	case e > epochMax:
		return "max+1"
	}
	return strconv.Itoa(int(e))
}

func (tr *tracer) describe() string {
	text := "forgotten"
	tr.m.view("x", func(p *producer) {
		if p == nil {
			return
		}
		text = fmt.Sprintf("%v %d/%s", p.state, p.producerID, epochText(p.epoch))
		if p.previous != nobody {
			text += fmt.Sprintf(", before %d/%s", p.previous.producerID, epochText(p.previous.epoch))
		}
		for i, x := range p.participants {
			if i == 0 {
				text += " |"
			}
			text += fmt.Sprintf(" %s/%d", x.Topic, x.Partition)
		}
	})
	return text
}
