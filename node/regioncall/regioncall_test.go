package regioncall

import (
	"io"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/clock"
)

// These pin the wire formats, which other versions send and expect.
const (
	binarySample = "\x01\x01t\x01f\x02eu\x01m\x03syd\x03fra\x01k\x01\x00\x00\x00\x00\x00\x00\x00\x02\x01\x01\x02" +
		"\x01\x00\x00\x00\x00\x00\x00\x00\x04\x03\x01\x04\x01\x00\x00\x00\x00\x00\x00\x00\a\x06\x01\a\nbody"
	jsonSample = `{"Tenant":"t","Fabric":"f","Region":"eu","Method":"m","From":"syd","At":"fra","Key":"k",` +
		`"System":[{"Origin":1,"Time":2}],"Parent":[{"Origin":3,"Time":4}],"Seen":[{"Origin":6,"Time":7}],"Timeout":5}` + "\nbody"
)

func TestRequestFormats(t *testing.T) {
	t.Parallel()
	row := func(o clock.Origin, at clock.Time) clock.Vector { return clock.Vector{{Origin: o, Time: at}} }
	want := Request{"t", "f", "eu", "m", "syd", "fra", "k", row(1, 2), row(3, 4), row(6, 7), 5, []byte("body"), false}
	if encoded := want.Encode(); string(encoded) != binarySample {
		t.Errorf("the format has changed: %q", encoded)
	}
	for _, sample := range []string{binarySample, jsonSample} {
		want.binary = sample == binarySample
		if got, err := Decode([]byte(sample)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, %v", sample, got, err)
		}
	}
	for end := range len(binarySample) - len(want.Body) {
		if _, err := Decode([]byte(binarySample[:end])); err == nil {
			t.Errorf("a head that ends after %d bytes was accepted", end)
		}
	}
}

func TestSuccessHasTheHeadThatOlderVersionsUse(t *testing.T) {
	t.Parallel()
	if got, want := EncodeReply([]byte("body"), nil), encode(reply{}, []byte("body")); string(got) != string(want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReplyCarriesVectorInTheFormOfItsRequest(t *testing.T) {
	t.Parallel()
	want := clock.Vector{{Origin: 1, Time: 2}}
	for _, binary := range []bool{false, true} {
		for _, failure := range []error{nil, Declined("no"), io.EOF} {
			message := Request{binary: binary}.EncodeReplySeen([]byte("body"), want, failure)
			body, seen, err := DecodeReplySeen(message)
			if !seen.Equal(want) || (err == nil) != (failure == nil) || err == nil && string(body) != "body" || !binary && message[0] != '{' {
				t.Errorf("%q: %q, %v, %v", message, body, seen, err)
			}
		}
	}
}

func TestGuardFormats(t *testing.T) {
	t.Parallel()
	for marker, sample := range map[string]string{"allow": "\x02{}\nbody", "refuse": "{}\nbody"} {
		_, atMember := locationroute.WithGuard(t.Context(), marker)
		admitted := atMember.Admit("eu") == nil
		if got := WithGuardReport(EncodeReply([]byte("body"), nil), atMember); string(got) != sample || atMember.Encode() != marker {
			t.Errorf("%s: the format has changed: %q, %q", marker, atMember.Encode(), got)
		}
		ctx, atSender := locationroute.WithGuard(t.Context(), marker)
		if body, err := DecodeReply(CutGuardReport(ctx, []byte(sample))); string(body) != "body" || err != nil || atSender.Published() != admitted {
			t.Errorf("%s: %q, %v, published %t", marker, body, err, atSender.Published())
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(binarySample))
	f.Add([]byte(jsonSample))
	f.Fuzz(func(t *testing.T, message []byte) {
		_, _ = DecodeReply(message)
		first, err := Decode(message)
		if err != nil || message[0] != binaryHead {
			return
		}
		if second, err := Decode(first.Encode()); err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%+v came back as %+v, %v", first, second, err)
		}
	})
}
