package client

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/internal/fastjson"
)

func TestItemsAreReadAsEncodingJSONReadsThem(t *testing.T) {
	t.Parallel()
	const plain, refused = `{"_id":"c/a","_key":"a","_rev":"r"}`, `{"error":true,"errorNum":1210,"errorMessage":"a \"},\" b"}`
	for text, fast := range map[string]bool{
		`[` + plain + `]`: true,
		`[` + plain + `,` + refused + `,` + plain + "]\n":                           true,
		`[{"_id":"c/a","_key":"a","_rev":"r","_oldRev":"q","new":{"_rev":"r"}},{}]`: true,
		`[{"_id":"c\/a","_key":"a\"","_rev":"r"}]`:                                  true,
		`[]`: false, `{}`: false, `null`: false, ``: false,
		`[` + plain + ` , ` + plain + `]`: false,
		`[` + plain + `,]`:                false,
		`[` + plain:                       false,
		`[` + plain + `]]`:                false,
	} {
		var got, want []Item
		err, wantErr := decodeAnswer(new(fastjson.Decoder), []byte(text), &got), json.Unmarshal([]byte(text), &want)
		if (err == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v; want %+v, %v", text, got, err, want, wantErr)
		}
		if _, ok := parseItemsFast(text); ok != fast {
			t.Errorf("%s: read by the fast path: %t", text, ok)
		}
	}
}
