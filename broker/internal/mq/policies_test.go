package mq

import (
	"reflect"
	"testing"
)

func TestAnOperatorPolicyNeverLiftsALimit(t *testing.T) {
	for _, c := range []struct {
		key                     string
		regular, operator, want any
	}{
		{"max-length", int64(5), int64(9), int64(5)},
		{"max-length", int64(5), int64(0), int64(0)},
		{"delivery-limit", int64(-1), int64(7), int64(7)},
		{"delivery-limit", int64(3), int64(-1), int64(3)},
		{"target-group-size", int64(3), int64(5), int64(5)},
		{"queue-version", int64(1), int64(2), int64(2)},
		{"overflow", "drop-head", "reject-publish", "reject-publish"},
	} {
		d := PolicyDefinitions{Regular: Table{c.key: c.regular, "a": 1}, Operator: Table{c.key: c.operator, "b": 2}}
		if got := d.Effective(); !reflect.DeepEqual(got, Table{c.key: c.want, "a": 1, "b": 2}) {
			t.Errorf("%+v: got %v", c, got)
		}
		if d.Regular[c.key] != c.regular || len(d.Regular) != 2 {
			t.Errorf("%+v: the shared definition has become %v", c, d.Regular)
		}
	}
}
