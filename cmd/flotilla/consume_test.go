package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
)

// fakeSource gives records of one partition in polls of given sizes, and is finished after the last.
type fakeSource struct {
	polls    []int
	next     int64
	printeds int64
	fail     error
}

func (s *fakeSource) Poll(context.Context) ([]*client.Record, error) {
	if s.fail != nil {
		return nil, s.fail
	}
	n := s.polls[0]
	s.polls = s.polls[1:]
	var records []*client.Record
	for range n {
		records = append(records, &client.Record{Topic: "t", Offset: s.next, Value: fmt.Append(nil, s.next)})
		s.next++
	}
	return records, nil
}

func (s *fakeSource) Finished(context.Context) (bool, error) {
	return len(s.polls) == 0 && s.fail == nil, nil
}

func (s *fakeSource) Printed(_ context.Context, records []*client.Record) error {
	s.printeds += int64(len(records))
	return nil
}

func (s *fakeSource) Close() error { return nil }

func TestPump(t *testing.T) {
	for _, c := range []struct {
		name  string
		polls []int
		limit int64
		want  string
	}{
		{"until the end", []int{2, 0, 1}, 0, "0 1 2 "},
		{"a limit within a poll", []int{2, 3}, 3, "0 1 2 "},
		{"a limit at the end of a poll does not poll again", []int{2, 3}, 2, "0 1 "},
		{"fewer than the limit", []int{2}, 5, "0 1 "},
		{"nothing", nil, 0, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out bytes.Buffer
			w, err := recordcmd.NewRecordWriter(&cli.App{Stdout: &out, Output: cli.OutputText}, "%s ")
			if err != nil {
				t.Fatal(err)
			}
			source := &fakeSource{polls: c.polls}
			if err := recordcmd.Pump(t.Context(), source, w, c.limit); err != nil {
				t.Fatal(err)
			}
			if out.String() != c.want || source.printeds != int64(len(c.want)/2) {
				t.Errorf("printed %q, told the source of %d; want %q", out.String(), source.printeds, c.want)
			}
		})
	}
}

func TestPumpFails(t *testing.T) {
	broken := errors.New("broken")
	w, err := recordcmd.NewRecordWriter(&cli.App{Stdout: failingWriter{broken}, Output: cli.OutputJSON}, "")
	if err != nil {
		t.Fatal(err)
	}
	source := &fakeSource{polls: []int{1}}
	if err := recordcmd.Pump(t.Context(), source, w, 0); !errors.Is(err, broken) || source.printeds != 0 {
		t.Errorf("a broken output: %v, %d counted as printed", err, source.printeds)
	}
	if err := recordcmd.Pump(t.Context(), &fakeSource{fail: broken}, w, 0); !errors.Is(err, broken) {
		t.Errorf("a broken source: %v", err)
	}
}

type failingWriter struct{ err error }

func (f failingWriter) Write([]byte) (int, error) { return 0, f.err }

// TestGroupBeginsInEmptyTopic: a group that began at the end of an empty topic gets what comes before its next run.
func TestGroupBeginsInEmptyTopic(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("orders")
	consume := func(want string) {
		t.Helper()
		got := in.cli("", "consume", "orders", "--group", "billing", "--from", "latest", "--until", "end")
		if got.code != cli.ExitOK || got.stdout != want {
			t.Errorf("%+v, want %q", got, want)
		}
	}
	consume("")
	in.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "orders", Records: 1}, "one")
	consume("one\n")
}

// TestIdleGroupCommitsItsBeginning: a member that has printed nothing yet may be killed. Its successor must not begin
// at a later end.
func TestIdleGroupCommitsItsBeginning(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("orders")
	in.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "orders", Records: 1}, "old")
	ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
	defer interrupt()
	code := make(chan int, 1)
	go func() {
		code <- run(ctx, []string{"consume", "orders", "--group", "billing", "--from", "latest", "--commit-interval",
			"10ms", "--brokers", d.grpc}, strings.NewReader(""), io.Discard, io.Discard)
	}()
	for !strings.Contains(in.cli("", "group", "describe", "billing", "-o", "json").stdout, `"committedOffset":1,`) {
		select {
		case c := <-code:
			t.Fatalf("nothing was committed while the member ran; exit code %d", c)
		case <-time.After(10 * time.Millisecond):
		}
	}
	interrupt()
	if c := <-code; c != cli.ExitOK {
		t.Errorf("exit code %d", c)
	}
}

// TestGroupStopsAtTheEnd: a record that comes after the start is left to the next run.
func TestGroupStopsAtTheEnd(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("orders")
	in.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "orders", Records: 1}, "early")
	var out bytes.Buffer
	a := &cli.App{Brokers: strings.Split(d.grpc, ","), Stdout: &out, Output: cli.OutputText}
	w, err := recordcmd.NewRecordWriter(a, "")
	mustSucceed(t, err)
	mustSucceed(t, a.WithClient(func(c *client.Client) error {
		source, err := recordcmd.OpenSource(t.Context(), c, "orders", 1,
			recordcmd.ConsumeOptions{Group: "billing", UntilEnd: true, CommitInterval: time.Hour})
		if err != nil {
			return err
		}
		in.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "orders", Records: 1}, "late")
		return errors.Join(recordcmd.Pump(t.Context(), source, w, 0), source.Close())
	}))
	next := in.cli("", "consume", "orders", "--group", "billing", "--until", "end")
	if out.String() != "early\n" || next.stdout != "late\n" {
		t.Errorf("the first run printed %q, and the next %+v", out.String(), next)
	}
}

// TestMembersReachEndsWithoutRecords: each of two members has a partition that ends with an offset without a record,
// and has to learn that the other one is done.
func TestMembersReachEndsWithoutRecords(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	for _, args := range []string{"topic create orders --partitions 2", "produce orders --partition 0",
		"produce orders --partition 1", "topic delete-records orders --partition 0 --before 1 --yes",
		"topic delete-records orders --partition 1 --before 1 --yes"} {
		if got := in.cli("old", strings.Fields(args)...); got.code != cli.ExitOK {
			t.Fatalf("%s: %+v", args, got)
		}
	}
	c, err := client.New(strings.Split(d.grpc, ","))
	mustSucceed(t, err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var members [2]*recordcmd.GroupSource
	for i := range members {
		source, err := recordcmd.OpenSource(ctx, c, "orders", 2,
			recordcmd.ConsumeOptions{Group: "billing", UntilEnd: true, CommitInterval: time.Millisecond})
		mustSucceed(t, err)
		defer func() { mustSucceed(t, source.Close()) }()
		members[i] = source.(*recordcmd.GroupSource)
	}
	each := func(done func(*recordcmd.GroupSource) bool) {
		t.Helper()
		for all := false; !all; {
			all = true
			for _, s := range members {
				records, err := s.Poll(ctx)
				mustSucceed(t, errors.Join(err, s.Printed(ctx, records)))
				all = done(s) && all
			}
		}
	}
	each(func(s *recordcmd.GroupSource) bool { return len(s.Member.Assigned()) == 1 })
	each(func(s *recordcmd.GroupSource) bool {
		done, err := s.Finished(ctx)
		mustSucceed(t, err)
		return done
	})
}
