package admin

import (
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestTwoCoordinatorsDoNotDoubleTheLag(t *testing.T) {
	next := api.Series{Broker: 1, Name: "g", Topic: "a", Measure: api.Lag, Points: []int64{62}}
	former := api.Series{Broker: 2, Name: "g", Topic: "a", Measure: api.Lag, Points: []int64{62, 62, 62}}
	other := api.Series{Broker: 2, Name: "g", Topic: "b", Measure: api.Lag, Points: []int64{5}}
	for _, series := range [][]api.Series{{next, former, other}, {former, next, other}} {
		if got := withoutDuplicates(series); !reflect.DeepEqual(got, []api.Series{former, other}) {
			t.Errorf("got %+v", got)
		}
	}
}
