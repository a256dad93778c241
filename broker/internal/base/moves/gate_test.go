package moves

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestGateOpensAfterTheLastPause(t *testing.T) {
	var g Gate
	first, _ := g.Pause(t.Context(), time.Minute)
	second, _ := g.Pause(t.Context(), time.Minute)
	first()
	if _, open := g.TryBegin(); open {
		t.Error("the gate is open during the second pause")
	}
	second()
	if _, open := g.TryBegin(); !open {
		t.Error("the gate stays closed")
	}
}

func TestStuckMoveDelaysAStopOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		end, _ := g.TryBegin()
		defer end()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		began := time.Now()
		drained := g.Stop(ctx, time.Minute)
		resume, _ := g.Pause(ctx, time.Minute)
		resume()
		if took := time.Since(began); drained || took != time.Second {
			t.Errorf("drained: %t after %v", drained, took)
		}
		if _, err := g.BeginRequest(ctx); err != nil {
			t.Errorf("a client's request after the stop: %v", err)
		}
		if _, err := g.Begin(ctx); err == nil {
			t.Error("a move has begun after the stop")
		}
	})
}

func TestMoveIsStuckFromAFailedPauseToItsEnd(t *testing.T) {
	var g Gate
	end, _ := g.TryBegin()
	before := g.Stuck()
	resume, _ := g.Pause(t.Context(), 0)
	resume()
	during := g.Stuck()
	end()
	if before || !during || g.Stuck() {
		t.Errorf("stuck before the pause: %t, after it: %t, after the move: %t", before, during, g.Stuck())
	}
}
