// Package protobuf implements Protocol Buffers schemas.
package protobuf

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"text/scanner"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

const (
	// rootFile is the file name of the schema itself, as in Confluent's serialized form.
	rootFile = "default"
	// maxNameBytes limits an identifier. A message's name is repeated in the full name of everything within it.
	maxNameBytes = 250
)

var errLongName = fmt.Errorf("a name is longer than %d bytes", maxNameBytes)

// Schema is a parsed Protobuf file.
type Schema struct {
	text, serialized string
	file             linker.File
	layouts          layouts
	identity         [sha256.Size]byte
	repaired         bool // text is the source as given, because file lacks a part of it or has more imports
	lax              bool
}

// Parse parses source text or a FileDescriptorProto in base64. refs holds imports by path, in either form.
func Parse(text string, refs map[string]string) (*Schema, error) {
	ctx, cancel := context.WithTimeout(context.Background(), format.Timeout)
	defer cancel()
	files := sources{texts: map[string]string{}}
	maps.Copy(files.texts, refs)
	files.texts[rootFile] = text
	file, err := files.compile(ctx, nil)
	var root *repair
	lax := err != nil
	if err != nil {
		file, root = files.repair(ctx)
		if file == nil {
			return nil, err
		}
	}
	s := &Schema{file: file, repaired: root != nil, lax: lax}
	if s.text, err = printFile(file, false); err != nil {
		return nil, err
	}
	// Compiling the stored form proves that it can be read back, and applies the checks that descriptors skip.
	if s.text != text {
		files.texts[rootFile] = s.text
		if s.file, err = files.compile(ctx, nil); err != nil {
			return nil, err
		}
	}
	s.lax = s.lax || usesLaterBuiltIns(files.texts) // a descriptor is source text by now
	if s.repaired {
		s.identity, s.text = sha256.Sum256([]byte(s.text+strings.Join(root.dropped, "\n"))), text
	} else {
		s.identity = sha256.Sum256([]byte(s.text))
	}
	serialized, err := proto.MarshalOptions{Deterministic: true}.Marshal(protodesc.ToFileDescriptorProto(s.file))
	if err != nil {
		return nil, err
	}
	s.serialized, s.layouts = base64.StdEncoding.EncodeToString(serialized), layouts{}
	s.layouts.addAll(s.file.Messages())
	return s, nil
}

var wellKnown = protocompile.WithStandardImports(protocompile.ResolverFunc(
	func(string) (protocompile.SearchResult, error) { return protocompile.SearchResult{}, fs.ErrNotExist }))

// sources holds the texts of a schema and its references by path.
type sources struct {
	texts   map[string]string
	lenient bool // an import that has no text is an empty file
	probing bool // source text is compiled as it is, so that each error has a position
}

// compile compiles the schema. With a reporter that returns nil, it goes on after an error as far as it can.
func (s *sources) compile(ctx context.Context, report reporter.ErrorReporter) (linker.File, error) {
	// The compiler can return while its goroutines still resolve imports, so they get a copy.
	own := &sources{maps.Clone(s.texts), s.lenient, s.probing}
	compiler := protocompile.Compiler{
		Resolver: protocompile.ResolverFunc(own.find), MaxParallelism: 1, Reporter: reporter.NewReporter(report, nil)}
	files, err := compiler.Compile(ctx, rootFile)
	if err != nil {
		return nil, err
	}
	return files[0], nil
}

func (s *sources) find(path string) (protocompile.SearchResult, error) {
	if found, err := wellKnown.FindFileByPath(path); err == nil {
		return found, nil
	}
	if text, ok := s.texts[path]; ok {
		return s.load(path, text)
	}
	if text, ok := confluentFiles[path]; ok {
		return s.load(path, text)
	}
	for _, file := range commonTypes {
		if file.Path() == path {
			return protocompile.SearchResult{Desc: file}, nil
		}
	}
	if s.lenient {
		return protocompile.SearchResult{Proto: &descriptorpb.FileDescriptorProto{Name: &path}}, nil
	}
	return protocompile.SearchResult{}, fmt.Errorf("import %q is not among the schema's references", path)
}

func (s *sources) load(path, text string) (found protocompile.SearchResult, err error) {
	// Source text contains a semicolon or a brace, so it is never valid base64.
	if raw, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil {
		file := new(descriptorpb.FileDescriptorProto)
		if err := (proto.UnmarshalOptions{RecursionLimit: format.MaxDepth}).Unmarshal(raw, file); err != nil {
			return found, fmt.Errorf("neither Protobuf source nor a FileDescriptorProto: %w", err)
		}
		if len(file.GetPackage()) > maxNameBytes || slices.ContainsFunc(file.MessageType, hasLongName) {
			return found, errLongName
		}
		file.Name, file.SourceCodeInfo = &path, nil
		fillJSONNames(file.MessageType)
		return protocompile.SearchResult{Proto: file}, nil
	}
	if found.AST, err = parseSource(path, text); err != nil {
		return found, err
	}
	if strings.Contains(text, "map_entry") && !s.probing {
		result, err := parser.ResultFromAST(found.AST, false, reporter.NewHandler(nil))
		if err != nil {
			return found, err
		}
		if file := result.FileDescriptorProto(); markMapEntries(file.MessageType) {
			return protocompile.SearchResult{Proto: file}, nil
		}
	}
	return found, nil
}

// fillJSONNames adds the default JSON names, which the compiler requires and generated code leaves out.
func fillJSONNames(messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		fillJSONNames(m.NestedType)
		for _, f := range m.Field {
			if f.JsonName == nil {
				f.JsonName = proto.String(defaultJSONName(f.GetName()))
			}
		}
	}
}

func hasLongName(m *descriptorpb.DescriptorProto) bool {
	return len(m.GetName()) > maxNameBytes || slices.ContainsFunc(m.NestedType, hasLongName)
}

// markMapEntries interprets "option map_entry" and reports whether it occurs. Confluent's Java serializer writes maps
// with this option, which compilers reject in source text.
func markMapEntries(messages []*descriptorpb.DescriptorProto) (found bool) {
	for _, m := range messages {
		found = markMapEntries(m.NestedType) || found
		options := m.GetOptions().GetUninterpretedOption()
		for i, o := range options {
			if len(o.Name) == 1 && o.Name[0].GetNamePart() == "map_entry" && !o.Name[0].GetIsExtension() {
				if o.GetIdentifierValue() == "true" {
					m.Options.MapEntry = proto.Bool(true)
				}
				m.Options.UninterpretedOption, found = slices.Delete(options, i, i+1), true
				break
			}
		}
	}
	return found
}

// checkSource applies the limits on nesting and names. It leaves syntax errors to the parser.
func checkSource(text string) error {
	var s scanner.Scanner
	s.Init(strings.NewReader(text))
	s.Mode &^= scanner.ScanRawStrings
	s.Error = func(*scanner.Scanner, string) {}
	depth, dots := 0, 0
	for token := s.Scan(); token != scanner.EOF; token = s.Scan() {
		switch token {
		case '{', '[', '<':
			depth++
		case '}', ']', '>':
			depth = max(depth-1, 0)
		case '.':
			dots++ // each part of an option's name is a level of its value
		case ';', '=', ':', ',':
			dots = 0
		case scanner.Ident:
			if len(s.TokenText()) > maxNameBytes {
				return errLongName
			}
		}
		if max(depth, dots) > format.MaxDepth {
			return format.ErrTooDeep
		}
	}
	return nil
}

// Text returns the stored form.
func (s *Schema) Text() string { return s.text }

// Serialized returns the FileDescriptorProto in base64.
func (s *Schema) Serialized() string { return s.serialized }

// Normalized returns the text with imports, fields, enum values and reservations sorted.
func (s *Schema) Normalized() (string, error) {
	if s.repaired {
		return s.text, nil
	}
	return printFile(s.file, true)
}

// Identity ignores layout and comments, also in a schema that is stored as given.
func (s *Schema) Identity() [sha256.Size]byte { return s.identity }

// Lax reports whether the schema or a reference needs a repair, or a later addition to Confluent's built-in files.
func (s *Schema) Lax() bool { return s.lax }

func parseSource(path, text string) (*ast.FileNode, error) {
	if err := checkSource(text); err != nil {
		return nil, err
	}
	return parser.Parse(path, strings.NewReader(text), reporter.NewHandler(nil))
}

// Name returns the full name of the first message, if there is one.
func (s *Schema) Name() string {
	if s.file.Messages().Len() == 0 {
		return ""
	}
	return string(s.file.Messages().Get(0).FullName())
}

// Fields returns the names of the fields of all top-level messages.
func (s *Schema) Fields() (names []string) {
	for _, m := range all(s.file.Messages()) {
		for _, f := range all(m.Fields()) {
			names = append(names, string(f.Name()))
		}
	}
	return names
}

// Messages returns the full names of the top-level messages.
func (s *Schema) Messages() (names []string) {
	for _, m := range all(s.file.Messages()) {
		names = append(names, string(m.FullName()))
	}
	return names
}

// MessageIndexes returns the path to a message, or to the first message if name is empty.
func (s *Schema) MessageIndexes(name string) (indexes []int, err error) {
	if name == "" {
		name = s.Name()
	}
	d := s.file.FindDescriptorByName(protoreflect.FullName(strings.TrimPrefix(name, ".")))
	if d == nil {
		d = s.file.FindDescriptorByName(s.file.Package() + "." + protoreflect.FullName(name))
	}
	for m, ok := d.(message); ok; m, ok = m.Parent().(message) {
		indexes = slices.Insert(indexes, 0, m.Index())
	}
	if indexes == nil {
		return nil, fmt.Errorf("the schema has no message %q", name)
	}
	return indexes, nil
}

type (
	message = protoreflect.MessageDescriptor
	field   = protoreflect.FieldDescriptor
)

type list[T any] interface {
	Len() int
	Get(int) T
}

// all copies one of protoreflect's lists to a slice.
func all[T any](l list[T]) []T {
	items := make([]T, l.Len())
	for i := range items {
		items[i] = l.Get(i)
	}
	return items
}

// oneofOf returns the oneof in which a field is declared, or nil.
func oneofOf(f field) protoreflect.OneofDescriptor {
	if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() {
		return o
	}
	return nil
}
