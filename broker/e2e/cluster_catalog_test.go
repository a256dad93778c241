package e2e

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/proto/feature"
)

type bookmark struct{ Page int }

func bookmarksOf(scope catalog.Scope) *catalog.Kind[bookmark] {
	return catalog.Register(catalog.Kind[bookmark]{Name: "test." + string(scope), Scope: scope, Since: feature.Catalog})
}

var (
	topicBookmarks   = bookmarksOf(catalog.TopicScope)
	groupBookmarks   = bookmarksOf(catalog.GroupScope)
	clusterBookmarks = bookmarksOf(catalog.ClusterScope)
)

// catalogClient uses the catalog as a front end does for the user ada.
type catalogClient struct{ *securedBroker }

func (c catalogClient) ada() api.Broker {
	return inspect.Of(c.Broker(1)).Access("grpc")(
		api.Caller{Principal: api.Principal{Type: api.UserPrincipal, Name: "ada"}, Host: "127.0.0.1"})
}

func (c catalogClient) write(owner catalog.Owner, writes ...api.ObjectWrite) (err error) {
	switch ctx := c.t.Context(); owner.Scope {
	case catalog.TopicScope:
		_, err = c.ada().AlterTopic(ctx, api.AlterTopicRequest{Name: owner.Name, Objects: writes})
	case catalog.GroupScope:
		set := map[string]string{"tag.team": "billing"}
		err = c.ada().AlterGroup(ctx, api.AlterGroupRequest{Group: owner.Name, Set: set, Objects: writes})
	default:
		err = c.ada().AlterBroker(ctx, api.AlterBrokerRequest{Broker: api.NoBroker, Objects: writes})
	}
	return err
}

func (c catalogClient) read(owner catalog.Owner) (catalog.Objects, error) {
	return inspect.Of(c.Broker(1)).Catalog.Read(c.t.Context(), c.ada(), owner)
}

func (c catalogClient) wantPage(owner catalog.Owner, k *catalog.Kind[bookmark], page int) (version uint64) {
	c.t.Helper()
	list, err := c.read(owner)
	c.must(err)
	e, err := k.Get(list, "a")
	if err != nil || e.Value.Page != page {
		c.t.Fatalf("%v has %+v, %v; want page %d", owner, e, err, page)
	}
	return e.Version
}

func (c catalogClient) wantCode(err error, code api.Code) {
	c.t.Helper()
	if api.CodeOf(err) != code {
		c.t.Fatalf("got %v, want %v", err, code)
	}
}

func TestCatalogPermissionsAndVersions(t *testing.T) {
	t.Parallel()
	c := catalogClient{startSecuredBroker(t)}
	cases := []struct {
		owner    catalog.Owner
		kind     *catalog.Kind[bookmark]
		resource api.ResourceType
		refusal  api.Code
	}{
		{catalog.Topic("orders"), topicBookmarks, api.ResourceTopic, api.CodeTopicNotAuthorized},
		{catalog.Group("billing"), groupBookmarks, api.ResourceGroup, api.CodeGroupNotAuthorized},
		{catalog.Cluster(), clusterBookmarks, api.ResourceCluster, api.CodeClusterNotAuthorized},
	}
	for _, x := range cases {
		create := x.kind.Put("a", bookmark{1}).If(0)
		c.wantCode(c.write(x.owner, create), x.refusal)
		_, err := c.read(x.owner)
		c.wantCode(err, x.refusal)

		c.grant(x.resource)
		c.must(c.write(x.owner, create))
		c.wantCode(c.write(x.owner, create), api.CodeDuplicateResource)
		version := c.wantPage(x.owner, x.kind, 1)
		c.must(c.write(x.owner, x.kind.Put("a", bookmark{2}).If(version)))
		c.wantCode(c.write(x.owner, x.kind.Delete("a").If(version)), api.CodeControllerNotAvailable)
	}
	// Setting a push endpoint needs a further permission, which an object must not bypass.
	push := catalog.PubSubSubscriptions.Put("", catalog.PubSubSubscription{PushEndpoint: "endpoint"})
	c.wantCode(c.write(catalog.Group("billing"), push), api.CodeInvalidRequest)

	c.Stop(1)
	c.Restart(1)
	for _, x := range cases {
		c.wantPage(x.owner, x.kind, 2)
	}
}

func TestCatalogObjectsFollowTheirTopic(t *testing.T) {
	t.Parallel()
	c := catalogClient{startSecuredBroker(t)}
	c.grant(api.ResourceTopic)
	create := func(validateOnly bool, writes ...api.ObjectWrite) error {
		_, err := c.ada().CreateTopic(t.Context(), api.CreateTopicRequest{Name: "books", Partitions: 1,
			ReplicationFactor: 1, Objects: writes, ValidateOnly: validateOnly})
		return err
	}
	put := topicBookmarks.Put("a", bookmark{1}).If(0)
	for _, validateOnly := range []bool{true, false} {
		c.wantCode(create(validateOnly, put, put), api.CodeDuplicateResource)
		c.must(create(validateOnly, put))
	}
	c.wantPage(catalog.Topic("books"), topicBookmarks, 1)
	c.must(c.ada().DeleteTopic(t.Context(), api.DeleteTopicRequest{Name: "books"}))
	c.must(create(false))
	c.wantPage(catalog.Topic("books"), topicBookmarks, 0)
}
