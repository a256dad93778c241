package grpcdoor

import (
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// route is the google.api.http option of one unary method.
type route struct {
	method   string
	segments []string // "*" matches any segment
	verb     string   // after the last segment, with its colon
	field    string   // of the request; it gets segments[from:to]
	from, to int
	body     protoreflect.FieldDescriptor // the field that gets the body; nil: the whole request

	fullMethod string
	service    any
	handler    grpc.MethodHandler
}

type routes []route

// pathTemplate matches the supported templates, which have one variable: /v1/{topic=projects/*/topics/*}:publish.
var pathTemplate = regexp.MustCompile(`^([\w/]+/)\{([\w.]+)=([\w/*]+)\}([\w/]*)(:\w+)?$`)

// routesOf panics if a service has an option that is not supported.
func routesOf(desc *grpc.ServiceDesc, impl any) (out routes) {
	for _, m := range desc.Methods {
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(desc.ServiceName + "." + m.MethodName))
		if err != nil {
			panic(err)
		}
		rule := proto.GetExtension(d.Options(), annotations.E_Http).(*annotations.HttpRule)
		for method, template := range map[string]string{
			http.MethodGet: rule.GetGet(), http.MethodPut: rule.GetPut(), http.MethodPost: rule.GetPost(),
			http.MethodPatch: rule.GetPatch(), http.MethodDelete: rule.GetDelete(),
		} {
			if template == "" {
				continue
			}
			parts := pathTemplate.FindStringSubmatch(template)
			body := d.(protoreflect.MethodDescriptor).Input().Fields().ByName(protoreflect.Name(rule.GetBody()))
			isMessage := body != nil && body.Message() != nil && body.Cardinality() != protoreflect.Repeated
			if parts == nil || rule.GetBody() != "" && rule.GetBody() != "*" && !isMessage {
				panic("grpcdoor: unsupported HTTP rule: " + rule.String())
			}
			prefix, field, variable, suffix, verb := parts[1], parts[2], parts[3], parts[4], parts[5]
			out = append(out, route{
				method: method, segments: strings.Split(prefix+variable+suffix, "/"), verb: verb,
				field: field, from: strings.Count(prefix, "/"), to: strings.Count(prefix+variable, "/") + 1, body: body,
				fullMethod: "/" + desc.ServiceName + "/" + m.MethodName, service: impl, handler: m.Handler,
			})
		}
	}
	return out
}

// find returns the route of a request and the resource name in its path, or nil.
func (rs routes) find(method, escapedPath string) (_ *route, resource string) {
	path, err := url.PathUnescape(escapedPath)
	if err != nil || !utf8.ValidString(path) || strings.Count(path, "/") != strings.Count(escapedPath, "/") {
		return nil, ""
	}
	verb := ""
	if at := strings.LastIndexByte(path, ':'); at > strings.LastIndexByte(path, '/') {
		path, verb = path[:at], path[at:]
	}
	segments := strings.Split(path, "/")
	matches := func(pattern, segment string) bool { return pattern == segment || pattern == "*" && segment != "" }
	for i := range rs {
		if r := &rs[i]; r.method == method && r.verb == verb && slices.EqualFunc(r.segments, segments, matches) {
			return r, strings.Join(segments[r.from:r.to], "/")
		}
	}
	return nil, ""
}
