package ops_test

import (
	"context"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

type counter interface {
	Count(context.Context, string) (int, error)
}

type letters struct{}

func (letters) Count(_ context.Context, text string) (int, error) { return len(text), nil }

// refuseEmpty refuses the calls whose argument is an empty string.
type refuseEmpty struct{}

func (refuseEmpty) Before(c *ops.Call) error {
	if *c.Arg.(*string) == "" {
		return api.Errorf(api.CodeInvalidRequest, "the text is empty")
	}
	return nil
}

func (refuseEmpty) After(*ops.Call) {}

func TestInvokeFindsImplementationsBehindTheChain(t *testing.T) {
	broker := &struct {
		api.Broker
		ops.Implementations
	}{Implementations: ops.Implement("no counter", nil, letters{})}
	b, op := ops.Chain(api.Open(broker), refuseEmpty{})(api.Caller{}), &ops.Op{Name: "Count"}
	if n, err := ops.Invoke(t.Context(), b, op, counter.Count, "four"); n != 4 || err != nil {
		t.Errorf("allowed: %d, %v", n, err)
	}
	if _, err := ops.Invoke(t.Context(), b, op, counter.Count, ""); api.CodeOf(err) != api.CodeInvalidRequest {
		t.Errorf("refused: %v", err)
	}
	if _, ok := ops.Find[counter](b); ok {
		t.Error("Find bypasses a caller's interceptors")
	}
}
