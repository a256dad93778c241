package engine

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/peers/peerstest"
)

func TestCallsKeepTheirBytes(t *testing.T) {
	peerstest.Exchange(t, methodSurvey,
		peerstest.Message[surveyRequest]{Value: surveyRequest{Current: true}, Text: `{"Current":true}`},
		peerstest.Message[survey]{Text: `{"Member":{"broker":0,"incarnation":""},"Holdings":null}`})
}
