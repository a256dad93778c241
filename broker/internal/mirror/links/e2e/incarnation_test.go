package e2e

import "testing"

func TestMirrorKeepsIncarnation(t *testing.T) {
	from, to := pair(t)
	want := from.b().Metadata([]string{"orders"}).Topics[0].Incarnation
	if got := to.b().Metadata([]string{"orders"}).Topics[0].Incarnation; got != want || want == 0 {
		t.Errorf("the mirror has incarnation %d, and its source %d", got, want)
	}
}
