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
	const fieldsHex, floorHex = "010165" + stampHex, "000000000000000400000001"
	fields := []Field{{"e", stamp}}
	sweeping := State{Stamp: stamp, Next: "k", Pending: []Removal{{stamp, clock.Stamp{Time: 4, Origin: 1}, fields}}}
	for want, s := range map[string]State{
		stampHex:                    {Stamp: stamp},
		stampHex + "01" + fieldsHex: {Stamp: stamp, Fields: fields},
		stampHex + "0100016b01" + stampHex + floorHex + fieldsHex: sweeping,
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
