package http_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/selvedge-db/selvedge/api"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// upload posts a body of unknown length to /import.
func (w *world) upload(parameters string, body io.Reader, header ...string) (int, value.Value) {
	w.t.Helper()
	request := httptest.NewRequest("POST", "http://localhost"+base+"/import?"+parameters, io.MultiReader(body))
	request.Header.Set("Authorization", "apikey "+rootKey)
	for i := 0; i < len(header); i += 2 {
		request.Header.Set(header[i], header[i+1])
	}
	recorder := httptest.NewRecorder()
	w.server.ServeHTTP(recorder, request)
	reply, err := value.Parse(recorder.Body.Bytes(), value.DefaultLimits)
	if err != nil {
		w.t.Fatalf("%d %s: %v", recorder.Code, recorder.Body, err)
	}
	return recorder.Code, reply
}

// onRead is an empty reader that calls the function when it is read, as a hook inside an io.MultiReader.
type onRead func()

func (f onRead) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func gzipped(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.String()
}

// wantMembers checks fields of a reply: numbers must equal the given text, and other values must contain it.
func wantMembers(t *testing.T, reply value.Value, want map[string]string) {
	t.Helper()
	for name, text := range want {
		if got := field(t, reply, name).String(); !strings.Contains(got, text) || field(t, reply, name).Kind() == value.KindNumber && got != text {
			t.Errorf("%s is %s, want %s; the reply is %.600s", name, got, text, reply)
		}
	}
}

// Imports detect the formats, encodings and quirks of real-world files.
func TestImportDetectsFormatAndEncoding(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const feature = `{"geometry":{"coordinates":[8.5,47.4],"type":"Point"},"properties":{"town":"Zürich"},"type":"Feature"}`
		const two = `[{"n":1,"town":"Ulm"},{"n":2,"town":"Hof"}]`
		for name, c := range map[string]struct{ body, want string }{
			"array":          {"[{\"n\":1,\"town\":\"Ulm\"},\n{\"n\":2,\"town\":\"Hof\"}]", two},
			"indented":       {"{\n  \"n\": 1,\n  \"town\": \"Ulm\"\n}\n{\n  \"n\": 2,\n  \"town\": \"Hof\"\n}\n", two},
			"blank":          {"n,town\n1,Ulm\n  \n2,Hof\n", two},
			"mark":           {"\ufeff{\"_key\":\"k\",\"n\":1}\n", `[{"_key":"k","n":1}]`},
			"geojson":        {"{\"type\":\"FeatureCollection\",\"features\":[\n" + feature + ",\n" + feature + "\n]}\n", "[" + feature + "," + feature + "]"},
			"geojsonOneLine": {`{"type":"FeatureCollection","features":[` + feature + `]}`, "[" + feature + "]"},
			"gzip":           {gzipped("n,town\n1,Ulm\n2,Hof\n"), two},
			"german":         {"Ort;PLZ;Preis\nGörlitz;02826;7,50\nUlm;89073;12\n", `[{"Ort":"Görlitz","PLZ":"02826","Preis":7.50},{"Ort":"Ulm","PLZ":"89073","Preis":12}]`},
			"windows":        {"n,town\n1,Z\xfcrich\n", `[{"n":1,"town":"Zürich"}]`},
			"windowsLines":   {"{\"town\":\"Z\xfcrich\"}\n", `[{"town":"Zürich"}]`},
			"windowsArray":   {"[{\"town\":\"Z\xfcrich\"}]", `[{"town":"Zürich"}]`},
			"utf16Array":     {strings.ReplaceAll(two, "", "\x00")[1:], two},
			"longWithReturn": {"{\"n\":1,\"town\":\"Ulm\"}\r{\"n\":2," + strings.Repeat(" ", SniffBytes) + "\"town\":\"Hof\"}\r", two},
			"mongo":          {"{\"_id\":\"p1\",\"n\":1}\n{\"_id\":\"p2\",\"n\":2}\n", `[{"_key":"p1","n":1},{"_key":"p2","n":2}]`},
			"mongoArray":     {`[{"_id":{"$oid":"65a1b2c3d4e5f60718293a4b"},"n":1}]`, `[{"_key":"65a1b2c3d4e5f60718293a4b","n":1}]`},
			"carriageReturn": {"n,town\r1,Ulm\r2,Hof\r", two},
			"quoted":         {"\"n\",\"town\"\n\"1\",\"Ulm\"\n\"2\",\"Hof\"\n", two},
			"lookalikes":     {`{"_key":"k","b":"true","code":"3E5","n":null}`, `[{"_key":"k","b":"true","code":"3E5","n":null}]`},
			"sepLine":        {"sep=;\r\nn;town\r\n1;Ulm\r\n2;Hof\r\n", two},
			"separatorRows":  {"n,town\n1,Ulm\n2,Hof\n,\n,\n", two},
			"spaces":         {"n, town\n1, Ulm\n2, Hof\n", two},
			"title":          {"Towns in May,,\nn,town,land\n1,Ulm,BW\n2,Hof,BY\n", `[{"land":"BW","n":1,"town":"Ulm"},{"land":"BY","n":2,"town":"Hof"}]`},
			"utf16":          {"\xff\xfe" + strings.ReplaceAll("n,town\n1,Ulm\n2,Hof\n", "", "\x00")[1:], two},
			"tabs":           {"n\ttown\n1\tUlm\n2\tHof\n", two},
			"brackets":       {"[n],[town]\n1,Ulm\n", `[{"[n]":1,"[town]":"Ulm"}]`},
		} {
			w.good(200, "POST", base+"/collection", `{"name":"`+name+`"}`)
			reply := w.call("POST", base+"/import?collection="+name, c.body)
			dropped := `"_id", "_rev"`
			if !strings.Contains(c.want, "_key") {
				dropped += `, "_key"`
			}
			query := value.Object(str("query", "FOR d IN `"+name+"` SORT d._key RETURN UNSET(d, "+dropped+")"))
			want, _ := value.Parse([]byte(c.want), value.DefaultLimits)
			if got := field(t, w.good(201, "POST", base+"/cursor", query.String()), "result"); reply.status != 201 || !value.Identical(got, want) {
				t.Errorf("%s: %s, want %s; the reply is %d %s", name, got, want, reply.status, reply.body)
			}
		}
		w.good(200, "POST", base+"/collection", `{"name":"unnamed"}`)
		if reply := w.call("POST", base+"/import?collection=unnamed", "n,town,\n1,Ulm,old\n2,Hof,\n"); !strings.Contains(reply.body, "column 3") {
			t.Errorf("a column without a name: %s", reply.body)
		}
	})
}

func TestImportWithExplicitTypeDoesNotConvertJSON(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const document = `{"_key":"k","at":{"$date":"2024-05-01T00:00:00Z"},"features":[{"type":"Feature"}],"type":"FeatureCollection"}`
		for kind, body := range map[string]string{"documents": document, "auto": document, "list": "[" + document + "]"} {
			w.good(200, "POST", base+"/collection", `{"name":"`+kind+`"}`)
			w.good(201, "POST", base+"/import?type="+kind+"&collection="+kind, body)
			if got := field(t, w.good(200, "GET", base+"/export/"+kind, ""), "result").String(); got != "["+document+"]" {
				t.Errorf("type=%s: %s", kind, got)
			}
		}
	})
}

// An import derives _key from a column, and adds the collection prefixes to _from and _to.
func TestImportDerivesKeysAndEdgeEndsFromColumns(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"e","type":3}`)
		w.good(201, "POST", base+"/import?collection=e&primaryKey=n&fromPrefix=a&toPrefix=b", "n,_from,_to\n7,1,2\n")
		wantMembers(t, w.good(200, "GET", base+"/document/e/7", ""), map[string]string{"_from": "a/1", "_to": "b/2"})
		w.good(201, "POST", base+"/import?collection=e&primaryKey=_id", `{"_id":"k","_from":"a/1","_to":"b/2"}`)
		w.good(200, "GET", base+"/document/e/k", "")
	})
}

func TestImportOfAFileWithIDsAndAPrimaryKey(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const path = base + "/import?collection=c&dryRun=true&fileName=rows&primaryKey="
		for _, body := range []string{"_id,sku\np1,A7\n", `{"_id":"p1","sku":"A7"}`} {
			wantMembers(t, w.good(200, "POST", path+"_id", body), map[string]string{"preview": `"_key":"p1"`, "warnings": "[]"})
			wantMembers(t, w.good(200, "POST", path+"sku", body), map[string]string{"preview": `"_key":"A7"`, "warnings": "_id of these rows is not stored"})
		}
	})
}

func TestImportOfPlainJSONWarnsOfInvisibleCharacters(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for _, body := range []string{"{}\n{\"a\":\"Zoe\u0308\"}", "[{},\n {\"a\":\"Zoe\u0308\"}]"} {
			wantMembers(t, w.good(200, "POST", base+"/import?collection=c&dryRun=true", body), map[string]string{"warnings": `["line 2 has accents`})
		}
	})
}

func TestImportTakesAnEmptyNullText(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		reply := newWorld(t).good(200, "POST", base+"/import?collection=c&null=&dryRun=true", "a,b,c\n1,,\"\"\n")
		wantMembers(t, reply, map[string]string{"preview": `[{"a":1,"b":null,"c":""}]`})
	})
}

func TestFileImportFailsIfNoRowIsAccepted(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(201, "POST", base+"/import?collection=c&type=auto", "_key,n\nk,1\n")
		for _, c := range []struct {
			parameters, body string
			status           int
			num              int64
			wantMessage      string
		}{
			{"&overwrite=true", "a,b\n", 400, 30083, "no rows"},
			{"&overwrite=true&types=a%3Dnumber", "a,b\nx,1\n", 400, 1227, "line 2"},
			{"&overwrite=true&type=documents", "a,b\n1,2\n", 400, 600, "leave type out"},
			{"&overwrite=true&primaryKey=ID", "id,b\n1,2\n", 400, 1221, "line 2"},
			{"&overwrite=true", "%PDF-1.7\n", 400, 30083, "PDF"},
			{"", "_key,n\nk,2\n", 409, 1210, "no row of 1 was imported; line 2"},
			{"&skipLines=x", "a\n1\n", 400, 10, "skipLines"},
			{"&type=documents&delimiter=tab", "{}", 400, 10, "delimiter"},
			{"&complete=true", "_key,n\n\nnew,1\nk,2\n", 409, 1210, "line 4"},
		} {
			reply := w.bad(c.status, c.num, "POST", base+"/import?collection=c"+c.parameters, c.body)
			wantMembers(t, reply, map[string]string{"errorMessage": c.wantMessage})
			w.expectCount("c", "1")
		}
	})
}

func TestImportNamesTheLinesOfBadRows(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for i, body := range []string{
			"_key,text\na,\"two\nlines\"\n\na,again\nb,fine\n",
			"\n\n{\"_key\":\"a\"}\n\n{\"_key\":\"a\"}\n{\"_key\":\"b\"}",
			"\n[{\"_key\":\"a\",\"t\":\"],\\\"\",\n\"l\":[1,\n2]},\n{\"_key\":\"a\"},{\"_key\":\"b\"}]",
			"\n[\"_key\"]\n[\"a\"]\n\n[\"a\"]\n[\"b\"]\n",
		} {
			name := fmt.Sprint("c", i)
			w.good(200, "POST", base+"/collection", `{"name":"`+name+`"}`)
			wantMembers(t, w.good(201, "POST", base+"/import?collection="+name, body), map[string]string{"created": "2", "errors": "1", "badRows": `"line":5}`})
		}
		stopped := w.bad(400, 1227, "POST", base+"/import?collection=c0&onError=stop", "n,town\n1,Ulm\n2,Hof,more\n3,Aue\n")
		wantMembers(t, stopped, map[string]string{"created": "1", "errorMessage": "line 3"})
		w.expectCount("c0", "3")
	})
}

func TestImportDryRun(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const path, body = base + "/import?dryRun=true&overwrite=true&primaryKey=n&emptyValues=omit&fileName=a.csv&collection=", "n;town\n1;Ulm\n2;\n3;Aue;more\n"
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(202, "POST", base+"/document/c", `{}`)
		writer := w.caller("writer", `{"collections":{"planned":["read","write"],"c":["read"]}}`)
		for _, reply := range []value.Value{w.good(200, "POST", path+"c", body), w.good(200, "POST", path+"planned", body, writer...)} {
			wantMembers(t, reply, map[string]string{"created": "0", "rows": "3", "detected.delimiter": ";", "badRows": `"line":4`,
				"preview": `[{"_key":"1","n":1,"town":"Ulm"},{"_key":"2","n":2}]`})
		}
		w.expectCount("c", "1")
		w.bad(404, 1203, "GET", base+"/collection/planned", "")
		w.bad(403, 11, "POST", path+"c", body, writer...)
		truncated := w.bad(400, 30083, "POST", base+"/import?collection=c&dryRun=true&fileName=a.json", `[{"n":1},{"n`)
		wantMembers(t, truncated, map[string]string{"preview": `[{"n":1}]`})
	})
}

func TestImportWritesBatchesWhileReadingBody(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := limitedWorld(t, api.Limits{BodyBytes: 4 << 10, Items: 10})
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		var lines []string
		for i := range 100 {
			lines = append(lines, fmt.Sprintf(`{"_key":"%02d","fill":"%s"}`+"\n", i, strings.Repeat("x", 1988)))
		}
		half, rest := strings.Join(lines[:50], ""), strings.Join(lines[50:], "")
		status, truncated := w.upload("collection=c", io.MultiReader(strings.NewReader(half), iotest.ErrReader(io.ErrUnexpectedEOF)), "Idempotency-Key", "once")
		if wantMembers(t, truncated, map[string]string{"created": "40", "errorMessage": "after line 40, and the 40 rows"}); status != 400 {
			t.Errorf("a body that breaks off is answered with %d", status)
		}
		w.expectCount("c", "40")
		for range 2 {
			_, whole := w.upload("collection=c", strings.NewReader(half+rest), "Idempotency-Key", "once")
			wantMembers(t, whole, map[string]string{"created": "100", "errors": "0"})
			w.expectCount("c", "100")
		}
		w.bad(413, 413, "POST", base+"/import?collection=c&complete=true", half)
		w.bad(400, 10, "POST", base+"/import?collection=c&complete=true", strings.Repeat("{}\n", 11))
		w.expectCount("c", "100")

		exceedQuota := onRead(func() {
			w.most.Store(&api.TenantLimits{StoredBytes: 1})
			w.server.Service().MeasureTenants()
		})
		_, limited := w.upload("collection=c&overwrite=true", io.MultiReader(strings.NewReader(half), exceedQuota, strings.NewReader(rest)))
		wantMembers(t, limited, map[string]string{"created": "40", "errorMessage": "stored-bytes"})
	})
}

func TestImportSpoolsLargeFiles(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := limitedWorld(t, api.Limits{BodyBytes: 1 << 20, ImportBytes: MaxInMemoryUploadBytes + 1<<20})
		folder := w.server.Spools().Path
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		body := "_key,zip,fill\n" + strings.Repeat("a,10115,"+strings.Repeat("x", MaxInMemoryUploadBytes/8)+"\n", 8) + "b,01067,x\n"
		concurrent := onRead(func() {
			_, second := w.upload("collection=c", strings.NewReader(body))
			wantMembers(t, second, map[string]string{"errorMessage": "limits.import"})
		})
		_, reply := w.upload("collection=c&onDuplicate=ignore", io.MultiReader(strings.NewReader(body), concurrent))
		wantMembers(t, reply, map[string]string{"created": "2", "ignored": "7"})
		wantMembers(t, w.good(200, "GET", base+"/document/c/a", ""), map[string]string{"zip": `"10115"`}) // the leading zero in the last row makes the column a string
		if left, err := os.ReadDir(folder); len(left) > 0 || err != nil {
			t.Errorf("left in the folder: %v, %v", left, err)
		}
		w.server.Spools().Reserve = math.MaxInt64 / 2
		wantMembers(t, w.bad(413, 413, "POST", base+"/import?collection=c", body), map[string]string{"errorMessage": "disk space"})
		if reply := w.call("POST", base+"/import?collection=c", gzipped("a\n"+strings.Repeat("x", 6<<20))); reply.status != 400 || !strings.Contains(reply.body, "expand") {
			t.Errorf("a file that expands too much: %d %.300s", reply.status, reply.body)
		}
	})
}

func TestExportAsAFile(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		if got := w.call("GET", base+"/export/c?format=csv", ""); got.status != 200 || got.body != "_key\n" {
			t.Errorf("an empty collection: %d %q", got.status, got.body)
		}
		var lines strings.Builder
		for i := range 30 {
			fmt.Fprintf(&lines, `{"_key":"k%02d","n":%d,"text":"=%s"}`+"\n", i, i, strings.Repeat("1", i*200))
		}
		w.good(201, "POST", base+"/import?collection=c", lines.String())
		for format, media := range map[string]string{"jsonl": "application/x-ndjson", "csv": "text/csv", "parquet": "application/vnd.apache.parquet"} {
			file := w.call("GET", base+"/export/c?format="+format, "")
			w.good(200, "POST", base+"/collection", `{"name":"`+format+`"}`)
			w.good(201, "POST", base+"/import?collection="+format, file.body)
			if again := w.call("GET", base+"/export/"+format+"?format=jsonl", ""); again.body != lines.String() || !strings.HasPrefix(file.header.Get("Content-Type"), media) {
				t.Errorf("%s, as %s, comes back as %.200s", format, file.header.Get("Content-Type"), again.body)
			}
		}
		if got := w.call("GET", base+"/export/c?format=csv&columns=text,none&delimiter=%3B&null=NULL&escapeFormulas=true&offset=1&limit=1", ""); !strings.HasPrefix(strings.ReplaceAll(got.body, `"`, ""), "text;none\n'=11") || !strings.HasSuffix(got.body, ";NULL\n") {
			t.Errorf("CSV with options: %q", got.body)
		}
		w.bad(400, 10, "GET", base+"/export/c?format=xml", "")
		w.bad(400, 10, "GET", base+"/export/c?format=jsonl&escapeFormulas=true", "")
		w.bad(404, 1203, "GET", base+"/export/none?format=csv", "")
	})
}
