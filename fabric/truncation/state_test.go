package truncation

import (
	"encoding/hex"
	"reflect"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

func TestFormats(t *testing.T) {
	t.Parallel()
	const stampHex = "000000000000000500000002"
	stamp := clock.Stamp{Time: 5, Origin: 2}
	for want, s := range map[string]State{
		stampHex:                                  {Stamp: stamp},
		stampHex + "010000":                       {Stamp: stamp, Sweeping: true},
		stampHex + "01010165" + stampHex:          {Stamp: stamp, Fields: []Field{{"e", stamp}}},
		stampHex + "01010165" + stampHex + "016b": {Stamp: stamp, Fields: []Field{{"e", stamp}}, Sweeping: true, Next: "k"},
	} {
		data := s.Encode()
		if got, err := Decode(data); hex.EncodeToString(data) != want || err != nil || !reflect.DeepEqual(got, s) {
			t.Errorf("%+v is stored as %x, and read as %+v, %v", s, data, got, err)
		}
		if _, err := codec.DecodeStamp(data); (err == nil) != s.Finished() {
			t.Errorf("an older program reads %+v with the error %v", s, err)
		}
	}
	data := EncodeChange([]string{"e"})
	if got, err := DecodeChange(data); string(data) != "\x01\x01\x01e" || err != nil || !slices.Equal(got, []string{"e"}) {
		t.Errorf("the change %x is read as %v, %v", data, got, err)
	}
	if _, err := DecodeChange([]byte{2, 0}); err == nil {
		t.Error("a newer version is accepted")
	}
}
