package state

import (
	"cmp"
	"reflect"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// This file is the stored format of commands. A change needs a feature level.

const (
	connectTag     = 1
	claimTag       = 9
	withdrawTag    = 10
	refuseTag      = 14
	firstLeaderTag = 32
	evictTag       = 45
)

// changes has the types of change by their tags.
var changes = map[byte]Change{
	connectTag: &Connect{}, 2: &Close{}, 3: &Subscribe{}, 4: &Unsubscribe{}, 5: &Progress{}, 6: &Release{},
	7: &Publish{}, 8: &Decline{},

	firstLeaderTag: &EndLease{}, 33: &DropTenant{}, 34: &Adopt{}, 35: &Forget{}, 36: &Expire{}, 37: &Assign{},
	38: &Skip{}, 39: &RouteWill{}, 40: &SetProducer{}, 41: &Appended{}, 42: &ExpireRetained{},
	43: &Discard{}, 44: &Stall{},

	// These need feature.MQTTOrder.
	claimTag: &Claim{}, withdrawTag: &Withdraw{}, 11: &Closing{}, 12: &Resubscribe{}, 13: &OrderedPublish{},
	refuseTag: &Refuse{}, evictTag: &Evict{}, 46: &Delete{},

	// These need feature.MirroredState.
	50: &CopySession{}, 51: &CopyGroup{}, 52: &CopyRetained{}, 53: &DropCopy{}, 54: &Demote{}, 55: &Promote{},

	// This needs feature.Recovery.
	63: &Recover{},
}

var tags = func() (byType map[reflect.Type]byte) {
	for tag, c := range changes {
		put(&byType, reflect.TypeOf(c), tag)
	}
	return byType
}()

func tagOf(c Change) byte { return tags[reflect.TypeOf(c)] }

// Ordered reports whether a change needs feature.MQTTOrder.
func Ordered(c Change) bool {
	tag := tagOf(c)
	return tag >= evictTag || tag >= claimTag && tag < firstLeaderTag
}

func command(c *Codec, v *Command) {
	tag := tagOf(v.Change)
	number(c, &v.Conn)
	if number(c, &tag); changes[tag] == nil {
		c.in.FailWith(wire.ErrNewerFormat)
		return
	}
	if c.decoding {
		v.Change = reflect.New(reflect.TypeOf(changes[tag]).Elem()).Interface().(Change)
	}
	v.Change.fields(c)
}

func (b *Batch) fields(codec *Codec) {
	number(codec, &b.Lease)
	number(codec, &b.Sequence)
	number(codec, &b.Acknowledged)
	number(codec, &b.NowMs)
	list(codec, &b.Commands, command)
}

func (c *Connect) fields(codec *Codec) {
	terms(codec, &c.Terms)
	flag(codec, &c.CleanStart)
	flag(codec, &c.AnyUser)
}

func (c *Close) fields(codec *Codec) {
	flag(codec, &c.DiscardWill)
	number(codec, &c.Expiry)
}

func (c *Subscribe) fields(codec *Codec) { subscription(codec, &c.Subscription) }

func (c *Unsubscribe) fields(codec *Codec) { text(codec, &c.Filter) }

func (c *Progress) fields(codec *Codec) {
	list(codec, &c.Completed, number)
	list(codec, &c.Released, number)
	list(codec, &c.Sent, flight)
	positions(codec, &c.Positions)
	list(codec, &c.Settled, share)
}

func (c *Release) fields(codec *Codec) { number(codec, &c.PacketID) }

func (c *Publish) fields(codec *Codec) {
	number(codec, &c.To)
	number(codec, &c.PacketID)
	number(codec, &c.Ticket)
	message(codec, &c.Message)
}

func (c *EndLease) fields(codec *Codec) { number(codec, &c.Lease) }

func (c *DropTenant) fields(codec *Codec) { text(codec, &c.Tenant) }

func (c *Adopt) fields(codec *Codec) { ref(codec, &c.Base) }

func (c *Forget) fields(codec *Codec) { number(codec, &c.Partition) }

func (c *Assign) fields(codec *Codec) {
	share(codec, &c.Share)
	conn(codec, &c.To)
}

func (c *Decline) fields(codec *Codec) { share(codec, &c.Share) }

func (c *Discard) fields(codec *Codec) { share(codec, &c.Share) }

func (c *Stall) fields(codec *Codec) {
	number(codec, &c.Partition)
	producer(codec, &c.Producer)
}

func (c *Skip) fields(codec *Codec) {
	number(codec, &c.Group)
	positions(codec, &c.To)
}

func (c *RouteWill) fields(codec *Codec) {
	number(codec, &c.ID)
	number(codec, &c.To)
}

func (c *SetProducer) fields(codec *Codec) {
	number(codec, &c.Partition)
	producer(codec, &c.Old)
	producer(codec, &c.New)
}

func (c *Appended) fields(codec *Codec) {
	ref(codec, &c.At)
	producer(codec, &c.Producer)
	refusal(codec, &c.Refusal)
	flag(codec, &c.Split)
}

func (c *ExpireRetained) fields(codec *Codec) {
	text(codec, &c.Tenant)
	number(codec, &c.UntilMs)
}

func (c *Expire) fields(codec *Codec) { number(codec, &c.UntilMs) }

func (c *Withdraw) fields(codec *Codec) { key(codec, &c.Client) }

func (c *Refuse) fields(codec *Codec) { key(codec, &c.Client) }

func (c *Resubscribe) fields(codec *Codec) {
	subscription(codec, &c.Subscription)
	backlog(codec, &c.Backlog)
}

func (c *Evict) fields(codec *Codec) {
	key(codec, &c.Client)
	conn(codec, &c.Conn)
}

func (c *Delete) fields(codec *Codec) {
	key(codec, &c.Client)
	flag(codec, &c.Idle.Required)
	number(codec, &c.Idle.SinceMs)
}

func key(c *Codec, v *Key) {
	text(c, &v.Tenant)
	text(c, &v.Name)
}

func ref(c *Codec, v *Ref) {
	number(c, &v.Partition)
	number(c, &v.Offset)
}

func conn(c *Codec, v *Conn) {
	number(c, &v.Lease)
	number(c, &v.Number)
}

func share(c *Codec, v *Share) {
	number(c, &v.Group)
	ref(c, &v.Ref)
}

func producer(c *Codec, v *api.ProducerID) {
	number(c, &v.ID)
	number(c, &v.Epoch)
}

func refusal(c *Codec, v *Refusal) {
	number(c, &v.Code)
	text(c, &v.Text)
}

func positions(c *Codec, v *Positions) { table(c, v, cmp.Compare, number, number) }

func terms(c *Codec, v *Terms) {
	key(c, &v.Key)
	text(c, &v.User)
	number(c, &v.Expiry)
	number(c, &v.WillDelay)
	number(c, &v.ReceiveMaximum)
	hasWill := v.Will != nil
	flag(c, &hasWill)
	if hasWill {
		message(c, &v.Will)
	}
}

func options(c *Codec, v *mqtt.Subscription) {
	text(c, &v.Filter)
	number(c, &v.QoS)
	number(c, &v.RetainHandling)
	number(c, &v.ID)
	flag(c, &v.NoLocal)
	flag(c, &v.RetainAsPublished)
}

func subscription(c *Codec, v *Subscription) {
	options(c, &v.Subscription)
	positions(c, &v.Since)
}

func backlog(c *Codec, p **Backlog) {
	present := *p != nil
	flag(c, &present)
	if present {
		v := target(c, p)
		number(c, &v.QoS)
		flag(c, &v.NoLocal)
		positions(c, &v.End)
	}
}

func flight(c *Codec, v *Flight) {
	number(c, &v.Order)
	number(c, &v.PacketID)
	number(c, &v.QoS)
	flag(c, &v.Retain)
	flag(c, &v.Released)
	ref(c, &v.Ref)
	text(c, &v.RetainedTopic)
	list(c, &v.SubscriptionIDs, number)
}

func property(c *Codec, v *mqtt.Property) {
	text(c, &v.Name)
	text(c, &v.Value)
}

func message(c *Codec, p **mqtt.Message) {
	v := target(c, p)
	text(c, &v.Topic)
	text(c, &v.ContentType)
	text(c, &v.ResponseTopic)
	text(c, &v.ClientID)
	blob(c, &v.Payload)
	blob(c, &v.CorrelationData)
	number(c, &v.QoS)
	number(c, &v.Expiry)
	flag(c, &v.Retain)
	flag(c, &v.UTF8)
	flag(c, &v.Expires)
	list(c, &v.Properties, property)
	ms := v.Time.UnixMilli()
	number(c, &ms)
	if c.decoding {
		v.Time = time.UnixMilli(ms)
	}
}
