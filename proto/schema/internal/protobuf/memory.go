package protobuf

import (
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// MemoryBytes estimates the memory of the schema and its imports.
func (s *Schema) MemoryBytes() int {
	return len(s.text) + len(s.serialized) + fileMemory(s.file, map[string]bool{})
}

func fileMemory(file linker.File, seen map[string]bool) int {
	// perEncodedByte covers what has no descriptor, such as options and reserved ranges.
	const descriptorBytes, perEncodedByte = 512, 12
	compiled, ok := file.(linker.Result) // other files are part of the program
	if !ok || seen[file.Path()] {
		return 0
	}
	seen[file.Path()] = true
	n := perEncodedByte * proto.Size(compiled.FileDescriptorProto())
	_ = walk.Descriptors(file, func(d protoreflect.Descriptor) error {
		n += descriptorBytes + len(d.FullName())
		return nil
	})
	for _, imported := range all(file.Imports()) {
		n += fileMemory(file.FindImportByPath(imported.Path()), seen)
	}
	return n
}
