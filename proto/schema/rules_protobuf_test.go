package schema

func proto2(body string) string { return `syntax = "proto2"; message M {` + body + `}` }
func proto3(body string) string { return `syntax = "proto3"; message M {` + body + `}` }

func retyped(rule, writer, accepted, rejected string) ruleCase {
	with := func(typ string) string { return proto3(typ + " a = 1; enum E { Z = 0; } message N {}") }
	return ruleCase{rule, "M.a", with(writer), with(accepted), with(rejected)}
}

// protobufRules follows the sections of the Protobuf language guides that the comments name.
var protobufRules = []ruleCase{
	// Updating A Message Type.
	retyped("FIELD_SCALAR_KIND_CHANGED", "int32", "uint64", "sint32"),
	retyped("FIELD_SCALAR_KIND_CHANGED", "bool", "int64", "string"),
	retyped("FIELD_SCALAR_KIND_CHANGED", "E", "uint32", "fixed32"),
	retyped("FIELD_SCALAR_KIND_CHANGED", "sint32", "sint64", "int64"),
	retyped("FIELD_SCALAR_KIND_CHANGED", "fixed32", "sfixed32", "float"),
	retyped("FIELD_SCALAR_KIND_CHANGED", "fixed64", "sfixed64", "fixed32"),
	retyped("FIELD_SCALAR_KIND_CHANGED", "map<string, int32>", "map<string, int64>", "map<int32, int32>"),
	retyped("FIELD_KIND_CHANGED", "string", "bytes", "N"),
	retyped("FIELD_KIND_CHANGED", "repeated string", "string", "map<string, string>"),
	retyped("FIELD_NAMED_TYPE_CHANGED", "M", "repeated M", "N"),
	retyped("FIELD_NUMERIC_LABEL_CHANGED", "repeated int32", "repeated int64", "int32"),
	{"REQUIRED_FIELD_ADDED", "M.a", proto2(""), proto2("optional int32 a = 1;"), proto2("required int32 a = 1;")},
	{"REQUIRED_FIELD_ADDED", "M.a", proto2("optional int32 a = 1;"), proto2(""), proto2("required int32 a = 1;")},
	{"REQUIRED_FIELD_REMOVED", "M.a", proto2("required int32 a = 1;"), proto2("required int32 b = 1;"), proto2("")},
	// Oneof, Backwards-compatibility issues.
	{"MULTIPLE_FIELDS_MOVED_TO_ONEOF", "M.o", proto3("bool a = 1; optional bool b = 2;"),
		proto3("oneof o { bool a = 1; bool c = 3; }"), proto3("oneof o { bool a = 1; bool b = 2; }")},
	{"FIELD_MOVED_TO_EXISTING_ONEOF", "M.o", proto3("oneof o { bool a = 1; } bool b = 2;"),
		proto3("oneof o { bool a = 1; } oneof p { bool b = 2; }"), proto3("oneof o { bool a = 1; bool b = 2; }")},
	{"ONEOF_FIELD_REMOVED", "M.b", proto3("oneof o { bool a = 1; bool b = 2; }"),
		proto3("oneof o { bool a = 1; bool b = 2; bool c = 3; }"), proto3("oneof o { bool a = 1; }")},
	// Packages and Nested Types: both are part of a type's name.
	{"PACKAGE_CHANGED", "package", "package a;", `package a; option java_package = "b";`, "package b;"},
	{"MESSAGE_REMOVED", "M.N", proto3("message N {} map<bool, N> a = 1;"),
		proto3("message O {} message N {}"), proto3("")},
}
