package kafka

import (
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// franz-go does not retry if a connection ends in order before the first response that follows ApiVersions.
func TestStopResetsNewConnections(t *testing.T) {
	s, addr := serve(t, newFake(), Options{})
	silent, negotiated, used := dial(t, addr), dial(t, addr), dial(t, addr)
	ask[*kmsg.ApiVersionsResponse](negotiated, kmsg.NewPtrApiVersionsRequest())
	ask[*kmsg.MetadataResponse](used, kmsg.NewPtrMetadataRequest())
	eventually(t, func() bool { return len(s.Clients()) == 3 })
	s.Stop(t.Context())
	for name, tc := range map[string]struct {
		*wire
		want error
	}{"silent": {silent, syscall.ECONNRESET}, "negotiated": {negotiated, syscall.ECONNRESET}, "used": {used, io.EOF}} {
		if _, err := tc.frame(); !errors.Is(err, tc.want) {
			t.Errorf("the %s connection ended with %v, want %v", name, err, tc.want)
		}
	}
}
