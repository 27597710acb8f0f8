package http

import (
	"reflect"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/value"
)

// The fast path decodePlainQuery either declines a request or agrees with decodeQuery.
func TestQueryDecodingFastPathMatchesFullDecoder(t *testing.T) {
	t.Parallel()
	for members, plain := range map[string]bool{
		``: true, `,"bindVars":{"k":1}`: true, `,"batchSize":7,"options":{}`: true,
		`,"bindVars":3`: false, `,"batchSize":0`: false, `,"batchSize":1.5`: false, `,"batchSize":3000000000`: false,
		`,"count":true`: false, `,"ttl":3`: false, `,"options":{"stream":true}`: false, `,"options":[]`: false,
	} {
		body, err := value.Parse([]byte(`{"query":"RETURN 1"`+members+`}`), value.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		want, _, err := decodeQuery(body)
		if got, ok := decodePlainQuery(body); ok != plain || ok && (err != nil || !reflect.DeepEqual(got, want)) {
			t.Errorf("%s: %+v, %v; want %+v, %v", body, got, ok, want, err)
		}
	}
}

func TestResponseTimeHasThreeDecimals(t *testing.T) {
	t.Parallel()
	for d, want := range map[time.Duration]string{0: "0.000", 7999: "0.007", 12_345_678: "12.345", time.Second: "1000.000"} {
		if got := string(appendMilliseconds(nil, d)); got != want {
			t.Errorf("%v is %s, want %s", d, got, want)
		}
	}
}
