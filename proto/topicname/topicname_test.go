package topicname

import (
	"strings"
	"testing"
)

func TestNames(t *testing.T) {
	retained := "orders~" + strings.Repeat("a", 32)
	hashed := OfQueue("/", strings.Repeat(":", 100))
	for shown, stored := range map[string]string{
		"orders": "orders", "billing:eu": "billing_-3aeu", "a b": "a_-20b", "Müller": "M_-c3_-bcller",
		"orders@vhost:shop": "vhost.shop.orders", "a/b@vhost:/x.y": "vhost._-2fx_-2ey.a_-2fb",
		"__x@vhost:/": "_-5f_x", "@acme@a:b": "@acme@a_-3ab",
		"persistent://public/shop/orders":  "pulsar.public.shop.orders",
		"non-persistent://public/shop/a:b": "pulsar._x.public.shop.a_x3Ab",
		"a_-41":                            "a_-41", "a_-0a": "a_-0a", "vhost.x": "vhost.x",
		retained: retained, hashed: hashed,
	} {
		if Shown(stored) != shown || Stored(shown) != stored {
			t.Errorf("%q is shown as %q, and %q is stored as %q", stored, Shown(stored), shown, Stored(shown))
		}
	}
	for _, name := range []string{"projects/p/topics/orders", "persistent://public/default/orders", "orders@vhost:/"} {
		if got := Stored(name); got != "orders" {
			t.Errorf("%q is stored as %q", name, got)
		}
	}
}

// FuzzNames checks that a name from a list never leads to another topic.
func FuzzNames(f *testing.F) {
	f.Add("/", "persistent://a/b/c")
	f.Add("a@vhost:b", "@c@d")
	f.Fuzz(func(t *testing.T, vhost, name string) {
		for _, topic := range []string{OfQueue(vhost, name), Pulsar{vhost, vhost, name, false}.Topic(), Stored(name)} {
			if got := Stored(Shown(topic)); got != topic {
				t.Errorf("%q is shown as %q, which names %q", topic, Shown(topic), got)
			}
		}
	})
}
