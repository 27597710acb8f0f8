package mqtt

import (
	"bytes"
	"math"
	"reflect"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"
)

// FuzzRead checks that any input gives a packet or an error, and that a PUBLISH is unchanged after it is stored and encoded again.
func FuzzRead(f *testing.F) {
	encoder := peer{version: 5}
	f.Add([]byte(encoder.rawPublish(flagQoS1, 1, "a/b=21.5", "\x01\x01\x09\x00\x00", rawExpiry(9), rawUserProperty("z", "1"), rawUserProperty("a", "2"))), true)
	f.Add([]byte(encoder.rawPublish(flagRetain, 0, "=x", rawAlias(1), "\x0b\x01")), true)
	f.Add([]byte("\x40\x03\x00\x01\x80\xe0\x01\x04"), true)
	f.Add([]byte(delayedWillConnect("a", 1, 2).raw()), true)
	f.Add([]byte(connectPacket{level: 4 | bridgeLevel, will: "a=b"}.raw()), false)
	f.Add([]byte{0x82, 6, 0, 1, 0, 0, 1, 'a'}, true)      // SUBSCRIBE that ends before its options
	f.Add([]byte{0x30, 0xff, 0xff, 0xff, 0x7f, 1}, false) // a huge declared length with a one-byte body
	f.Fuzz(func(t *testing.T, text []byte, isV5 bool) {
		for in, version := bytes.NewReader(text), 4+bit(isV5); ; {
			p, err := readNewPacket(in, version, 1<<20)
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
			got, err := readNewPacket(&out, version, math.MaxInt32)
			must(t, err)
			if got.FixedHeader.Remaining = p.FixedHeader.Remaining; !reflect.DeepEqual(got, p) {
				t.Errorf("%+v becomes %+v", p, got)
			}
		}
	})
}
