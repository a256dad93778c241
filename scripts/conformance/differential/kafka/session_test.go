package kafka

import (
	"cmp"
	"context"
	"maps"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// verbs has the implementation of each verb, where its arguments are described.
var verbs = map[string]func(*session) []string{
	"versions": (*session).apiVersions, "metadata": (*session).metadata, "partitions": (*session).describePartitions,
	"create": (*session).createTopics, "delete": (*session).deleteTopics, "grow": (*session).createPartitions,

	"configs": (*session).describeConfigs, "alter": (*session).alterConfigs, "replace": (*session).replaceConfigs,

	"produce": (*session).produce, "fetch": (*session).fetch, "offset": (*session).listOffset,
	"trim": (*session).deleteRecords, "epoch-end": (*session).epochEnd, "producers": (*session).describeProducers,

	"commit": (*session).commit, "committed": (*session).committed, "uncommit": (*session).deleteOffsets,
	"coordinator": (*session).findCoordinator, "groups": (*session).listGroups, "describe": (*session).describeGroup,
	"delete-group": (*session).deleteGroups,

	"join": (*session).join, "sync": (*session).sync, "heartbeat": (*session).heartbeat, "leave": (*session).leave,
	"beat": (*session).consumerHeartbeat, "describe-consumers": (*session).describeConsumers,

	"init": (*session).initProducer, "add": (*session).addPartitions, "add-group": (*session).addGroup,
	"txn-commit": (*session).commitInTransaction, "end": (*session).endTransaction,
	"transaction": (*session).describeTransaction, "transactions": (*session).listTransactions,

	"share-beat": (*session).shareHeartbeat, "acquire": (*session).shareFetch, "ack": (*session).shareAcknowledge,
	"describe-share": (*session).describeShare, "share-offsets": (*session).shareOffsets,
	"share-seek": (*session).alterShareOffsets, "share-forget": (*session).deleteShareOffsets,
	"dead-letters": (*session).deadLetters,

	"streams-beat": (*session).streamsHeartbeat, "describe-streams": (*session).describeStreams,

	"grant": (*session).createACL, "acls": (*session).describeACLs, "revoke": (*session).deleteACLs,
	"quota": (*session).alterQuota, "quotas": (*session).describeQuotas,
	"scram": (*session).alterCredentials, "users": (*session).describeCredentials,

	"secured": (*session).useSecured, "allow": (*session).addACLs, "deny": (*session).addACLs,
	"decision": (*session).decision,

	"consume": (*session).consume, "removed": (*session).awaitRemoval, "evicted": (*session).awaitEviction,

	"pipeline": (*session).pipeline, "disconnect": (*session).dropShareSession,

	"names": (*session).bindNames, "subscribe": (*session).subscribe, "tool": (*session).tool,
}

// session is one run of a scenario. Its methods run on one goroutine.
type session struct {
	server *harness.Server
	prefix string // of all names
	began  time.Time

	step harness.Call // the current one
	ctx  context.Context

	conns    map[link]net.Conn
	versions map[int16]int16
	brokers  map[int32]string
	turn     int
	barriers int
	// retargets says that a group may be about to get another target assignment.
	retargets bool

	topicIDs      map[string][][16]byte // of each topic that had the name, the latest last
	groups        map[string]bool       // all that steps have named
	settings      map[string]bool       // the groups whose settings were changed
	members       map[string]*member
	producers     map[string]*producer
	bound         map[string]string // see bindNames
	fetchSessions map[string]fetchSession
	// aliases has stable names for the IDs that the server generates.
	aliases map[any]string

	secured bool
	logins  map[string]string // the user of each client that does not log in as the super user
	users   []string          // that the scenario has created
	acls    []kmsg.DeleteACLsRequestFilter
}

func open(ctx context.Context, server *harness.Server, namespace string) (harness.Session, error) {
	s := &session{
		server: server, prefix: namespace + "-", began: time.Now(), ctx: ctx, conns: map[link]net.Conn{},
		versions: map[int16]int16{}, brokers: map[int32]string{}, topicIDs: map[string][][16]byte{},
		groups: map[string]bool{}, settings: map[string]bool{}, members: map[string]*member{},
		producers: map[string]*producer{}, aliases: map[any]string{}, bound: map[string]string{},
		fetchSessions: map[string]fetchSession{}, logins: map[string]string{},
	}
	return s, s.learnCluster()
}

func (s *session) Do(call harness.Call) []string {
	s.step, s.ctx = call, call.Context
	if verb := verbs[call.Verb]; verb != nil {
		return verb(s)
	}
	return []string{"unknown verb"}
}

func (s *session) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), retryTime)
	defer cancel()
	s.step, s.ctx = harness.Call{}, ctx
	for _, m := range s.members {
		s.remove(m)
	}
	for group := range s.settings {
		req := kmsg.NewPtrAlterConfigsRequest()
		req.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: resourceTypes["group"], ResourceName: group}}
		ask[kmsg.Response](s, s.anyBroker, req)
	}
	req := kmsg.NewPtrDeleteTopicsRequest()
	for topic := range s.topicIDs {
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &topic})
	}
	ask[kmsg.Response](s, s.anyBroker, req)
	for group := range s.groups {
		ask[kmsg.Response](s, s.coordinator(groupCoordinator, group), &kmsg.DeleteGroupsRequest{Groups: []string{group}})
	}
	s.removeAccess()
	for conn := range maps.Values(s.conns) {
		conn.Close()
	}
}

// name puts the namespace into a name. "@NAME" stands for NAME itself, and "*N" for a name with N characters.
func (s *session) name(word string) string {
	if literal, ok := strings.CutPrefix(word, "@"); ok {
		return literal
	}
	if length, ok := strings.CutPrefix(word, "*"); ok {
		return s.prefix + strings.Repeat("x", max(number[int](length)-len(s.prefix), 0))
	}
	return s.prefix + cmp.Or(s.bound[word], word)
}

// names WORD=NAME... makes each word stand for a name in the later steps.
func (s *session) bindNames() []string {
	for _, option := range s.step.Options() {
		s.bound[option[0]] = option[1]
	}
	return nil
}

// namespaceMark stands for the namespace in the option regex, and in the values of alter.
const namespaceMark = "~"

// regex returns the option regex, or nil.
func (s *session) regex() *string {
	pattern, ok := s.step.Lookup("regex")
	if !ok {
		return nil
	}
	return new(strings.ReplaceAll(pattern, namespaceMark, s.prefix))
}

func (s *session) names(words []string) []string {
	names := []string{}
	for _, word := range words {
		names = append(names, s.name(word))
	}
	return names
}

// argsFrom returns the arguments from number i on.
func (s *session) argsFrom(i int) []string {
	args := s.step.Args()
	return args[min(i, len(args)):]
}

// partition parses "TOPIC/PARTITION". Without a number it is partition 0.
func (s *session) partition(word string) (string, int32) {
	topic, partition, _ := strings.Cut(word, "/")
	return s.name(topic), number[int32](partition)
}

// number returns 0 if the text is not a number.
func number[T int | int8 | int32 | int64](text string) T {
	n, _ := strconv.ParseInt(text, 10, 64)
	return T(n)
}

// list splits a list at its commas. The result is not nil.
func list(text string) []string {
	return slices.DeleteFunc(strings.Split(text, ","), func(item string) bool { return item == "" })
}

// nullable returns nil for "null".
func nullable(text string) *string {
	if text == "null" {
		return nil
	}
	return &text
}

// prepare sets the version of a step's request, unless the verb has chosen one, and applies the step's options that
// name fields.
func (s *session) prepare(req kmsg.Request) {
	if req.GetVersion() == 0 {
		req.SetVersion(s.version(req))
	}
	mergeTopics(reflect.ValueOf(req).Elem().FieldByName("Topics"))
	for _, option := range s.step.Options() {
		if unicode.IsUpper(first([]rune(option[0]))) {
			eachField(reflect.ValueOf(req), option[0], func(v reflect.Value) { assign(v, option[1]) })
		}
	}
}

// mergeTopics joins adjacent entries for the partitions of one topic, as clients do.
func mergeTopics(topics reflect.Value) {
	if topics.Kind() != reflect.Slice || topics.Len() == 0 {
		return
	}
	if t := topics.Index(0); !t.FieldByName("Topic").IsValid() || !t.FieldByName("Partitions").IsValid() {
		return
	}
	n := 1
	for i := 1; i < topics.Len(); i++ {
		last, next := topics.Index(n-1), topics.Index(i)
		if last.FieldByName("Topic").String() == next.FieldByName("Topic").String() {
			partitions := last.FieldByName("Partitions")
			partitions.Set(reflect.AppendSlice(partitions, next.FieldByName("Partitions")))
			continue
		}
		topics.Index(n).Set(next)
		n++
	}
	topics.SetLen(n)
}

func assign(v reflect.Value, text string) {
	switch v.Interface().(type) {
	case bool:
		v.SetBool(text == "true")
	case string:
		v.SetString(text)
	case *string:
		v.Set(reflect.ValueOf(nullable(text)))
	case []string:
		v.Set(reflect.ValueOf(list(text)))
	default:
		if v.CanInt() && text != "null" {
			v.SetInt(number[int64](text))
		} else if v.Kind() == reflect.Slice && text == "" {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		} else {
			v.SetZero()
		}
	}
}

// call sends a step's request. If no response comes, it returns an empty one, and the failure as the step's answer.
func call[R kmsg.Response](s *session, client string, to route, req kmsg.Request) (resp R, failure []string) {
	s.prepare(req)
	got, err := s.send(s.asUser(client), to, req)
	if err != nil {
		return req.ResponseKind().(R), []string{err.Error()}
	}
	return got.(R), nil
}

// answer returns the failure if there is one, and otherwise the response.
func (s *session) answer(resp kmsg.Response, failure []string) []string {
	if failure != nil {
		return failure
	}
	return s.render(resp)
}

// request sends a step's request, and returns the step's answer.
func (s *session) request(to route, req kmsg.Request) []string {
	return s.answer(call[kmsg.Response](s, "", to, req))
}
