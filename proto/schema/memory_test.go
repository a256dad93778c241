package schema

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

func TestSmallTextCannotTakeMuchMemory(t *testing.T) {
	name := strings.Repeat("n", 250)
	messages := []*descriptorpb.DescriptorProto{{Field: slices.Repeat([]*descriptorpb.FieldDescriptorProto{{}}, 5000)}}
	for range 30 {
		messages = []*descriptorpb.DescriptorProto{{Name: &name, NestedType: messages}}
	}
	descriptor, err := proto.Marshal(&descriptorpb.FileDescriptorProto{MessageType: messages})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		kind       Type
		text, want string
	}{
		{JSON, fmt.Sprintf(`{"pattern":%q}`, strings.Repeat(`\pL{900}`, 20)), "too large"},
		{Protobuf, strings.Repeat("message "+name+"{", 30) + strings.Repeat("bool f=1;", 5000), "full names"},
		{Protobuf, base64.StdEncoding.EncodeToString(descriptor), "full names"},
	} {
		if _, err := Parse(c.kind, c.text, nil); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.30s: %v", c.text, err)
		}
	}
}
