package mqtt

import (
	"bytes"
	"math"
	"reflect"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"
)

// FuzzRead: any bytes give a packet or an error, and a message is the same after it was stored and sent.
func FuzzRead(f *testing.F) {
	form := peer{version: 5}
	f.Add([]byte(form.rawPublish(flagQoS1, 1, "a/b=21.5", "\x01\x01\x09\x00\x00", rawExpiry(9), rawUser("z", "1"), rawUser("a", "2"))), true)
	f.Add([]byte(form.rawPublish(flagRetain, 0, "=x", rawAlias(1), "\x0b\x01")), true)
	f.Add([]byte("\x40\x03\x00\x01\x80\xe0\x01\x04"), true)
	f.Add([]byte(delayedHello("a", 1, 2).raw()), true)
	f.Add([]byte(hello{level: 4 | bridgeLevel, will: "a=b"}.raw()), false)
	f.Add([]byte{0x82, 6, 0, 1, 0, 0, 1, 'a'}, true)      // SUBSCRIBE that ends before its options
	f.Add([]byte{0x30, 0xff, 0xff, 0xff, 0x7f, 1}, false) // much, and then little
	f.Fuzz(func(t *testing.T, text []byte, five bool) {
		for in, version := bytes.NewReader(text), 4+bit(five); ; {
			p, err := read(in, version, 1<<20)
			if err != nil {
				return
			}
			if p.FixedHeader.Type != packets.Publish || p.Properties.TopicAliasFlag {
				continue
			}
			sent := *p
			sent.Properties = packets.Properties{SubscriptionIdentifier: p.Properties.SubscriptionIdentifier}
			setProperties(&sent.Properties, propertiesOf(p, 0), 0)
			var out bytes.Buffer
			must(t, encode(&out, &sent))
			got, err := read(&out, version, math.MaxInt32)
			must(t, err)
			if got.FixedHeader.Remaining = p.FixedHeader.Remaining; !reflect.DeepEqual(got, p) {
				t.Errorf("%+v becomes %+v", p, got)
			}
		}
	})
}
