package peers_test

import (
	"context"
	"math"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/peers/peerstest"
)

type point struct{ X, Y int }

// MarshalJSON has a pointer receiver, so the encoding of a value does not use it.
func (*point) MarshalJSON() ([]byte, error) { return []byte(`"by pointer"`), nil }

const methodMove peers.JSON[point, []float64] = 1

// methodRaw is the form in which earlier releases declare their JSON methods.
var methodRaw = calls.Method[[]byte, []byte]{Number: 1, Request: calls.Bytes, Response: calls.Bytes}

func TestJSONCallsAnEarlierRelease(t *testing.T) {
	var loop peerstest.Loop
	methodRaw.Handle(&loop, func(context.Context, []byte) ([]byte, error) { return []byte(`[1.5]`), nil })
	got, err := methodMove.Call(t.Context(), &loop, "1", point{1, 2})
	if err != nil || len(got) != 1 || got[0] != 1.5 {
		t.Errorf("got %v, %v", got, err)
	}
	if want := "\x0d" + `{"X":1,"Y":2}`; string(loop.Request) != want {
		t.Errorf("the request is %q, want %q", loop.Request, want)
	}
}

func TestJSONAnswersAnEarlierRelease(t *testing.T) {
	var loop peerstest.Loop
	methodMove.Handle(&loop, func(_ context.Context, p point) ([]float64, error) {
		if p.Y < 0 {
			return nil, api.Errorf(api.CodeThrottled, "later")
		}
		return []float64{float64(p.X) / float64(p.Y)}, nil
	})
	got, err := methodRaw.Call(t.Context(), &loop, "1", []byte(`{"X":3,"Y":2}`))
	if err != nil || string(got) != `[1.5]` {
		t.Errorf("got %q, %v", got, err)
	}
	for request, want := range map[string]api.Code{
		`{"X":1,"Y":-1}`: api.CodeThrottled,
		`{"X":1,"Y":0}`:  api.CodeInternal, // JSON has no infinity
		`{"X":`:          api.CodeInvalidRequest,
	} {
		if _, err := methodRaw.Call(t.Context(), &loop, "1", []byte(request)); err == nil || api.CodeOf(err) != want {
			t.Errorf("%s: got %v, want the code %v", request, err, want)
		}
	}
}

func TestJSONReportsWhatItCannotEncodeOrDecode(t *testing.T) {
	var loop peerstest.Loop
	methodRaw.Handle(&loop, func(context.Context, []byte) ([]byte, error) { return []byte(`[`), nil })
	const method peers.JSON[float64, []float64] = 1
	if _, err := method.Call(t.Context(), &loop, "1", math.NaN()); err == nil || loop.Request != nil {
		t.Errorf("an invalid request was sent as %q, with the error %v", loop.Request, err)
	}
	if _, err := method.Call(t.Context(), &loop, "1", 1); err == nil {
		t.Error("a truncated response is accepted")
	}
}
