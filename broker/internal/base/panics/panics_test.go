package panics_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
)

func explode() { panic(panics.ErrInjected) }

func TestReporter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		counted := map[string]int{}
		logger := hclog.New(&hclog.LoggerOptions{Output: &log})
		r := panics.NewReporter(logger, func(task string) { counted[task]++ }, nil)
		if err := r.Call(panics.Scrub, "t/0", func() error { return io.EOF }); !errors.Is(err, io.EOF) {
			t.Errorf("without a panic: %v", err)
		}
		for range 11 {
			err := r.Run(panics.Scrub, "t/0", explode)
			if err == nil || err.Error() != "panic in broker/internal/base/panics_test.explode" {
				t.Fatalf("got %v", err)
			}
			time.Sleep(time.Second)
		}
		if strings.Count(log.String(), "[ERROR] recovered panic") != 2 || !strings.Contains(log.String(), "explode(") {
			t.Errorf("want two stacks in 11 seconds:\n%s", &log)
		}
		if got := r.Recent(); counted[panics.Scrub] != 11 || len(got) != 1 || !strings.Contains(got[0], "count 11") {
			t.Errorf("counted %v, recent %q", counted, got)
		}
		time.Sleep(15 * time.Minute)
		if got := r.Recent(); got != nil {
			t.Errorf("after 15 minutes: %q", got)
		}
	})
}

func TestGroupPassesPanicToWait(t *testing.T) {
	g, ctx := panics.WithContext(t.Context())
	g.Go(func() error { <-ctx.Done(); return ctx.Err() })
	g.Go(func() error {
		var inner panics.WaitGroup
		inner.Go(explode)
		inner.Wait()
		return nil
	})
	if got := panics.Catch(func() { _ = g.Wait() }); got == nil || !strings.HasSuffix(got.Error(), ".explode") {
		t.Errorf("got %v", got)
	}
}

func TestGroupReturnsFirstError(t *testing.T) {
	g, ctx := panics.WithContext(t.Context())
	g.Go(func() error { <-ctx.Done(); return context.Canceled })
	g.Go(func() error { return io.EOF })
	if err := g.Wait(); !errors.Is(err, io.EOF) {
		t.Errorf("got %v", err)
	}
}
