package schemas

import (
	"reflect"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// allButHidden allows everything, except on names that end in "hidden".
type allButHidden struct{ ops.Rules }

func (allButHidden) Allows(_ *api.Caller, _ api.Operation, _ api.ResourceType, name string) bool {
	return !strings.HasSuffix(name, "hidden")
}

type authority struct{ ops.Authority }

func (authority) Rules() ops.Rules { return allButHidden{} }

func TestListsRevealNoHiddenAlias(t *testing.T) {
	list := []Version{
		{Subject: "a", Aliases: []string{"a-hidden"}},
		{Subject: "b", Aliases: []string{"a-b-hidden"}},
		{Subject: "c", Aliases: []string{"a-c", "a-c-hidden"}},
		{Subject: "hidden", Aliases: []string{"a-d"}},
	}
	hideVersions(ops.Guard{Permissions: ops.Permissions{Authority: authority{}}, Call: &ops.Call{Op: OpListSchemas,
		Context: t.Context(), Arg: &ListRequest{Select: ":.:a", WithAliases: true}, Result: &list}})
	want := []Version{{Subject: "a", Aliases: []string{}}, {Subject: "c", Aliases: []string{"a-c"}}}
	if !reflect.DeepEqual(list, want) {
		t.Errorf("got %+v", list)
	}
}
