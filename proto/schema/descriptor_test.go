package schema

import (
	"encoding/base64"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// The descriptors in generated Python code have only custom JSON names.
func TestDescriptorWithoutJSONNames(t *testing.T) {
	want := mustParse(t, Protobuf, proto3(`int32 a_b = 1; map<string, int32> c = 2; int32 d = 3 [json_name = "D"];`))
	raw, _ := base64.StdEncoding.DecodeString(want.Serialized())
	var file descriptorpb.FileDescriptorProto
	if err := proto.Unmarshal(raw, &file); err != nil {
		t.Fatal(err)
	}
	m := file.MessageType[0]
	for i := range 2 {
		m.Field[i].JsonName, m.NestedType[0].Field[i].JsonName = nil, nil
	}
	raw, _ = proto.Marshal(&file)
	if got := mustParse(t, Protobuf, base64.StdEncoding.EncodeToString(raw)); got.Text() != want.Text() {
		t.Errorf("got %s, want %s", got.Text(), want.Text())
	}
}
