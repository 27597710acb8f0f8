package fastjson

import (
	"bytes"
	"encoding/json"
	"flag"
	"math"
	"testing"
)

var floatStep = flag.Uint("floats.step", 1009, "test one in this many fractions")

func TestVectorsEqualEncodingJSON(t *testing.T) {
	t.Parallel()
	check := func(vector ...float32) {
		want, wantErr := json.Marshal(vector)
		if got, err := Append(nil, vector); !bytes.Equal(got, want) || (err == nil) != (wantErr == nil) {
			t.Fatalf("got %s, %v; want %s, %v", got, err, want, wantErr)
		}
	}
	check()
	check([]float32{}...)
	check(0.1, -0.01, 1e-6, 9.999999e-7, 0.99999994, 1e21, 9.999999e20)
	for high := range uint32(1 << 16) {
		check(math.Float32frombits(high << 16))
	}
	for bits := math.Float32bits(9e-7); bits < math.Float32bits(1.1); bits += uint32(*floatStep) {
		check(math.Float32frombits(bits | bits<<31))
	}
}
