package shim

import (
	"reflect"

	"github.com/hashicorp/raft"
)

// EndWith makes f.Error return raft.ErrRaftShutdown once stop is closed. Call it before f.Error.
//
// Raft never resolves the futures that are in its queues when it shuts down. Its futures have an exported field for
// this purpose, ShutdownCh, but raft sets it only for its own requests, and their types are not exported. A future
// without that field is left as it is.
func EndWith(f raft.Future, stop chan struct{}) {
	v := reflect.Indirect(reflect.ValueOf(f))
	if v.Kind() != reflect.Struct {
		return
	}
	if field := v.FieldByName("ShutdownCh"); field.CanSet() {
		field.Set(reflect.ValueOf(stop))
	}
}
