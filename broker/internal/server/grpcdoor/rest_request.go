package grpcdoor

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// depthMax bounds the nesting of a REST request.
const depthMax = 100

func tooLarge(limit int) error {
	return invalid("Request payload size exceeds the limit: %d bytes.", limit)
}

// readBody reads a body that may be chunked or compressed. Beyond smallRequest, it charges memory as bytes arrive.
func readBody(r *http.Request, limit int, memory *server.Account) (_ []byte, err error) {
	if r.ContentLength > int64(limit) {
		return nil, tooLarge(limit)
	}
	arrived, err := server.ReserveBody(r, memory, r.ContentLength)
	if err != nil {
		return nil, err
	}
	defer func() { arrived() }()
	var from io.Reader = r.Body
	switch encoding := strings.ToLower(r.Header.Get("Content-Encoding")); encoding {
	case "", "identity":
	case "gzip":
		from, err = gzip.NewReader(io.LimitReader(from, int64(limit)))
	default:
		return nil, invalid("Content-Encoding %.40q is not supported: use gzip or none.", encoding)
	}
	body := make([]byte, 0, smallRequest+memory.Held())
	for err == nil {
		if len(body) == cap(body) {
			room := min(2*len(body), limit+1)
			if err := memory.Reserve(r.Context(), int64(room-len(body)), server.HoldMax); err != nil {
				return nil, err
			}
			arrived()
			arrived = memory.Budget.Evict(server.ConnOf(r), server.TransferTime(int64(room)))
			body = append(make([]byte, 0, room), body...)
		}
		var n int
		n, err = from.Read(body[len(body):cap(body)])
		if body = body[:len(body)+n]; len(body) > limit {
			return nil, tooLarge(limit)
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, invalid("The request body cannot be read: %v", err)
	}
	return body, nil
}

// systemParameters are accepted by all of Google's APIs, as are names that begin with $. They set no field.
var systemParameters = []string{"alt", "fields", "key", "prettyPrint", "quotaUser", "userProject"}

// bind fills in a request. The path overrides the query, and the query overrides the body.
func (r *route) bind(req proto.Message, resource, rawQuery string, body []byte) error {
	if countJSON(body) > MaxElements {
		return invalid("The request has more than %d elements: split it into smaller ones.", MaxElements)
	}
	if len(bytes.TrimSpace(body)) > 0 {
		into := req
		if r.body != nil {
			into = req.ProtoReflect().Mutable(r.body).Message().Interface()
		}
		if err := (protojson.UnmarshalOptions{RecursionLimit: depthMax}).Unmarshal(body, into); err != nil {
			return invalid("Invalid JSON payload received. %.300s", err)
		}
	}
	query, err := url.ParseQuery(strings.ReplaceAll(rawQuery, ";", "%3B"))
	if err != nil {
		return invalid("Invalid query: %.300s", err)
	}
	for name, values := range query {
		if strings.HasPrefix(name, "$") || slices.Contains(systemParameters, name) {
			continue
		}
		if err := setField(req.ProtoReflect(), name, strings.Join(values, ",")); err != nil {
			return invalid("Invalid query parameter %.100q: %.300s", name, err)
		}
	}
	return setField(req.ProtoReflect(), r.field, resource)
}

// countJSON returns an upper bound for the values within the arrays and objects of a JSON text.
func countJSON(text []byte) (n int) {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			quoted = !quoted
		case ',', '[', '{':
			if !quoted {
				n++
			}
		}
	}
	return n
}

var errNoField = errors.New("the request has no such field, or it must be in the body")

// setField sets the singular field at a dotted path of JSON or protobuf names.
func setField(m protoreflect.Message, path, text string) error {
	name, rest, nested := strings.Cut(path, ".")
	fields := m.Descriptor().Fields()
	f := cmp.Or(fields.ByJSONName(name), fields.ByTextName(name))
	if f == nil || f.Cardinality() == protoreflect.Repeated || nested && f.Message() == nil ||
		strings.Count(rest, ".") >= depthMax {
		return errNoField
	}
	if nested {
		return setField(m.Mutable(f).Message(), rest, text)
	}
	v, err := parseValue(f, text)
	if err == nil {
		m.Set(f, v)
	}
	return err
}

var capital = regexp.MustCompile(`[A-Z]`)

func parseValue(f protoreflect.FieldDescriptor, text string) (protoreflect.Value, error) {
	switch {
	case !utf8.ValidString(text):
		return protoreflect.Value{}, errors.New("the value is not UTF-8")
	case f.Kind() == protoreflect.StringKind:
		return protoreflect.ValueOfString(text), nil
	case f.Kind() == protoreflect.BoolKind:
		b, err := strconv.ParseBool(text)
		return protoreflect.ValueOfBool(b), err
	case f.Kind() == protoreflect.Int32Kind:
		n, err := strconv.ParseInt(text, 10, 32)
		return protoreflect.ValueOfInt32(int32(n)), err
	case f.Kind() == protoreflect.EnumKind:
		if v := f.Enum().Values().ByName(protoreflect.Name(text)); v != nil {
			return protoreflect.ValueOfEnum(v.Number()), nil
		}
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			err = errors.New("it is not a value of " + string(f.Enum().Name()))
		}
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(n)), err
	case f.Message() != nil && f.Message().FullName() == "google.protobuf.FieldMask":
		paths := strings.Split(strings.ToLower(capital.ReplaceAllString(text, "_$0")), ",")
		return protoreflect.ValueOfMessage((&fieldmaskpb.FieldMask{Paths: paths}).ProtoReflect()), nil
	}
	return protoreflect.Value{}, errNoField
}
