package pulsar

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

func TestLongErrorsFitTheSmallestFrame(t *testing.T) {
	err := refuse(wire.InvalidTopicName, "%q", strings.Repeat("温", commandMax/3))
	refusal := failure(&wire.Lookup{}, 1, err).(*wire.LookupResponse)
	_, ofCoordinator := coordinatorError(err)
	if size := len(wire.Append(nil, refusal)); size > framePadding || !utf8.ValidString(refusal.Message) ||
		!strings.HasPrefix(refusal.Message, `"温`) || ofCoordinator != refusal.Message {
		t.Errorf("a frame of %d bytes, and a coordinator's text of %d", size, len(ofCoordinator))
	}
}
