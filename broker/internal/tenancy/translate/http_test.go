package translate_test

import (
	"fmt"
	"net/http"

	"github.com/flotilla-log/flotilla/client"
)

func (u *user) httpWrite() {
	_, err := u.native.Admin().CreateTopic(u.ctx, client.TopicSpec{Name: "web", Partitions: 1})
	u.must(err)
	for path, body := range map[string]string{
		"topics/web/records": `{"value":%q}`,
		"groups/web/offsets": `{"topic":"web","partition":0,"offset":0,"metadata":%q}`,
	} {
		u.ok(u.request("http", http.MethodPost, "/v1/"+path, fmt.Sprintf(body, u.mark), http.Header{}))
	}
}

func (u *user) httpRead() {
	u.ok(u.get("http", "/v1/topics"))
	for _, path := range []string{"topics/web/records?group=web", "topics/web/events?max=1", "groups/web/offsets"} {
		u.has(u.ok(u.get("http", "/v1/"+path)), u.mark)
	}
}
