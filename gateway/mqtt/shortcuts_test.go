package mqtt

import (
	"bufio"
	"bytes"
	"reflect"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/value"
)

func TestShortAckFastPathMatchesDecoder(t *testing.T) {
	t.Parallel()
	accepted := 0
	for first := range 256 {
		for _, rest := range [][]byte{{2, 1, 7}, {2, 0, 0}, {2, 1}, {3, 1, 7, 0x80}} {
			data := append([]byte{byte(first)}, rest...)
			in, got := bufio.NewReader(bytes.NewReader(data)), packets.Packet{ProtocolVersion: 5}
			_, _ = in.Peek(1)
			if !readShortAck(&got, in) {
				if in.Buffered() != len(data) {
					t.Errorf("%x was consumed, but not accepted", data)
				}
				continue
			}
			accepted++
			if want, err := readNewPacket(bytes.NewReader(data), 5, len(data)); err != nil || !reflect.DeepEqual(&got, want) || in.Buffered() != 0 {
				t.Errorf("%x: got %+v, want %+v, %v", data, got, want, err)
			}
		}
	}
	if accepted != 3 {
		t.Errorf("%d packets were accepted, want 3", accepted)
	}
}

func TestIsJSONAgreesWithTheParser(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", " ", "{}", "[1]", `"a"`, "-1", "0", "1e9", "true", "false", "null", " \t{}\r\n", "{", "21 C", "on", "nil", "\x00"} {
		_, err := value.Parse([]byte(text), value.DefaultLimits)
		if got := isJSON([]byte(text)); got != (err == nil) {
			t.Errorf("%q: got %v, but the parser says %v", text, got, err)
		}
	}
}
