package http_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

func TestImportWarnsOfLikelyMistakes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c","invariants":{"unique":[["Ser.Nr"]]},"schema":{"rule":{"properties":{"town":{}}}}}`)
		w.good(201, "POST", base+"/index?collection=c", `{"type":"persistent","fields":["tags[*]"]}`)
		w.good(202, "POST", base+"/document/c", `{"first_name":"Ida"}`)
		for _, c := range []struct{ parameters, body, wantWarning string }{
			{"", "Town,n\nUlm,1\n", `is not the collection's field \"town\"`},
			{"", `{"TAGS":[]}`, `is not the collection's field \"tags\"`},
			{"", `[{"firstName":"Max"}]`, `is not the collection's field \"first_name\"`},
			{"", "[{\"land\":\"US\"},\n{\"land\":\"us\"}]", `\"us\" in line 2`},
			{"&delimeter=x&delimeter=y", "n\n1\n", `"warnings":["there is no parameter \"delimeter\", so it was ignored"]`},
			{"&type=documents&createCollection=true", `{"n":1}`, `no parameter \"createCollection\"`},
			{"&type=documents&waitForSync=undefined&consistency=session&details=true", `{"n":"1"}`, ""},
			{"", `{"n":1}`, ""},
			{"", "Ser.Nr;n\nA;1\n", "with backticks"},
			{"&null=NA&null=", "n\n1\n", `only \"NA\" counts`},
			{"", "", `"warnings":["the input has no rows"]`},
			{"", "[]", "the input has no rows"},
			{"&type=documents", "", ""},
			{"", `{"data":[{"n":1}]}`, `its member \"data\" are the rows`},
			{"", `[{"data":[{"n":1}]}]`, ""},
			{"", `{"data":[{"n":1}]}` + "\n{}", ""},
		} {
			status, reply := w.upload("collection=c"+c.parameters, strings.NewReader(c.body))
			text := string(value.AppendJSON(nil, reply))
			if status != 201 || !strings.Contains(text, c.wantWarning) || c.wantWarning == "" && strings.Contains(text, "warnings") {
				t.Errorf("%s %s: %d %s, want %s", c.parameters, c.body, status, text, c.wantWarning)
			}
		}
	})
}

func TestLargeParquetImportsRunOneAtATime(t *testing.T) {
	file := func(metadataBytes int) *bytes.Reader {
		var out bytes.Buffer
		if err := parquet.Write(&out, []struct{ N int64 }{{1}}, parquet.KeyValueMetadata("pad", strings.Repeat("x", metadataBytes))); err != nil {
			t.Fatal(err)
		}
		return bytes.NewReader(out.Bytes())
	}
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		if w.server.AcquireDecoder(t.Context(), "other") != nil || w.server.AcquireLargeDecoder(t.Context()) != nil {
			t.Fatal("no slot")
		}
		const large = SmallDecoderBytes / 100
		_, small := w.upload("collection=c", file(1))
		wantMembers(t, small, map[string]string{"created": "1"})
		_, refused := w.upload("collection=c", file(large))
		wantMembers(t, refused, map[string]string{"errorMessage": "one Parquet file at a time"})
		time.AfterFunc(time.Second, func() { w.server.ReleaseDecoder("other", true) })
		for range 2 { // the first waits, and frees the slot for the second
			_, reply := w.upload("collection=c", file(large))
			wantMembers(t, reply, map[string]string{"created": "1"})
		}
	})
}
