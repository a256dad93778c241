package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// The tests named TestReleased describe an interface of the program as lines of text. Every line of the last release
// must still be there; new lines are fine.

var recordRelease = flag.Bool("record-release", false, "rewrite the lists in scripts/verify/compat/released")

func releasedFile(name string) string {
	return filepath.Join("../../scripts/verify/compat/released", name+".txt")
}

func releasedLines(t *testing.T, name string) []string {
	t.Helper()
	text, err := os.ReadFile(releasedFile(name))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// lostSinceRelease returns the released lines that are missing now.
func lostSinceRelease(t *testing.T, name string, now []string) []string {
	t.Helper()
	return slices.DeleteFunc(releasedLines(t, name), func(line string) bool { return slices.Contains(now, line) })
}

func compareWithRelease(t *testing.T, name string, now []string) {
	t.Helper()
	if *recordRelease {
		slices.Sort(now)
		if err := os.WriteFile(releasedFile(name), []byte(strings.Join(now, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, line := range lostSinceRelease(t, name, now) {
		t.Errorf("%s: removed or changed since the last release: %s", name, line)
	}
}

// expectLost shows that the comparison can fail: for each prefix, a released line must be reported.
func expectLost(t *testing.T, name string, now []string, prefixes ...string) {
	t.Helper()
	lost := lostSinceRelease(t, name, now)
	for _, prefix := range prefixes {
		if !slices.ContainsFunc(lost, func(line string) bool { return strings.HasPrefix(line, prefix) }) {
			t.Errorf("%s: a change of %q goes unnoticed", name, prefix)
		}
	}
}

func TestReleasedCommands(t *testing.T) {
	root := rootCommand(new(cli.App))
	compareWithRelease(t, "commands", commandSurface(root))

	health, _, _ := root.Find([]string{"health"})
	root.RemoveCommand(health)
	root.PersistentFlags().Lookup("output").Shorthand = ""
	root.PersistentFlags().Lookup("timeout").DefValue = "1s"
	expectLost(t, "commands", commandSurface(root), "flotilla health", "flotilla --output -o", "flotilla --timeout")
}

// commandSurface lists commands, aliases and flags. A flag has its type, its default, its short form, and its names in
// the environment and in the configuration file.
func commandSurface(cmd *cobra.Command) []string {
	out := []string{cmd.CommandPath()}
	for _, alias := range cmd.Aliases {
		out = append(out, cmd.CommandPath()+" alias "+alias)
	}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		name := cmd.CommandPath() + " --" + f.Name
		out = append(out, fmt.Sprintf("%s %s default %q", name, f.Value.Type(), f.DefValue))
		if f.Shorthand != "" {
			out = append(out, name+" -"+f.Shorthand)
		}
	})
	for _, o := range cli.OptionsOf(cmd) {
		if o.Flag.Annotations[cli.AnnotationCLIOnly] == nil {
			out = append(out, fmt.Sprintf("%s --%s from %s or %s", cmd.CommandPath(), o.Flag.Name, o.Env, o.Key))
		}
	}
	for _, sub := range cmd.Commands() {
		out = append(out, commandSurface(sub)...)
	}
	return out
}

func TestReleasedSchema(t *testing.T) {
	var files []*descriptorpb.FileDescriptorProto
	protoregistry.GlobalFiles.RangeFilesByPackage("flotilla.v1", func(f protoreflect.FileDescriptor) bool {
		files = append(files, protodesc.ToFileDescriptorProto(f))
		return true
	})
	compareWithRelease(t, "grpc", schemaSurface(files))

	for _, f := range files {
		f.Service, f.EnumType = nil, nil
		for _, m := range f.MessageType {
			if m.GetName() == "Record" {
				m.Field[0].Number = new(int32(999))
			}
		}
	}
	expectLost(t, "grpc", schemaSurface(files), "rpc Log.", "enum Compression.", "field Record.")
}

// schemaSurface lists methods, messages, fields and enum values, with all that clients and the wire format depend on.
func schemaSurface(files []*descriptorpb.FileDescriptorProto) (out []string) {
	stream := map[bool]string{true: "stream "}
	for _, f := range files {
		for _, s := range f.Service {
			for _, m := range s.Method {
				out = append(out, fmt.Sprintf("rpc %s.%s(%s%s) %s%s", s.GetName(), m.GetName(),
					stream[m.GetClientStreaming()], m.GetInputType(), stream[m.GetServerStreaming()], m.GetOutputType()))
			}
		}
		out = append(out, typeSurface("", f.MessageType, f.EnumType)...)
	}
	return out
}

func typeSurface(scope string, messages []*descriptorpb.DescriptorProto,
	enums []*descriptorpb.EnumDescriptorProto) (out []string) {
	for _, e := range enums {
		for _, v := range e.Value {
			out = append(out, fmt.Sprintf("enum %s%s.%s = %d", scope, e.GetName(), v.GetName(), v.GetNumber()))
		}
	}
	for _, m := range messages {
		name := scope + m.GetName()
		out = append(out, "message "+name)
		for _, f := range m.Field {
			line := fmt.Sprintf("field %s.%s = %d %s %s%s json %s", name, f.GetName(), f.GetNumber(), f.GetLabel(),
				f.GetType(), f.GetTypeName(), f.GetJsonName())
			if f.OneofIndex != nil {
				line += " oneof " + m.OneofDecl[f.GetOneofIndex()].GetName()
			}
			out = append(out, line)
		}
		out = append(out, typeSurface(name+".", m.NestedType, m.EnumType)...)
	}
	return out
}
