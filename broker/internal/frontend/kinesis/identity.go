package kinesis

import (
	"cmp"
	"encoding/xml"
	"net/http"
	"net/url"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// asksIdentity recognises GetCallerIdentity of AWS STS, which the Kinesis Producer Library calls when it starts.
func asksIdentity(r *http.Request, body []byte) bool {
	form, _ := url.ParseQuery(string(body[:min(len(body), 4<<10)])) // an invalid form names no action
	return cmp.Or(form.Get("Action"), r.URL.Query().Get("Action")) == "GetCallerIdentity"
}

func (c *call) getCallerIdentity(who api.Principal) error {
	type identity struct{ Arn, UserId, Account string }
	name := tenancy.LoginName(who.Name)
	body, err := xml.Marshal(struct {
		XMLName xml.Name `xml:"https://sts.amazonaws.com/doc/2011-06-15/ GetCallerIdentityResponse"`
		Result  identity `xml:"GetCallerIdentityResult"`
		ID      string   `xml:"ResponseMetadata>RequestId"`
	}{Result: identity{"arn:aws:iam::" + account + ":user/" + name, name, account}, ID: c.w.Header().Get(requestIDHeader)})
	if err == nil {
		c.respond(http.StatusOK, "text/xml", body)
	}
	return err
}
