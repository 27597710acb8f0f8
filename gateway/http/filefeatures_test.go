package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestClosedSchemaNeedsTheFilesProperty(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		const properties, rule = base + "/collection/c/properties", `"rule":{"properties":{"owner":{}},"additionalProperties":false}`
		w.good(200, "PUT", properties, `{"schema":{"level":"none",`+rule+`}}`)
		w.good(201, "PUT", photo, "old")
		w.good(200, "PUT", properties, `{"schema":{`+rule+`}}`)
		w.refusesUnread(400, photo)
		w.refusesUnread(400, photo+"?attach=false")
		w.wantFile(200, photo, "old")
		w.good(200, "DELETE", photo, "")
		w.good(200, "PUT", properties, `{"files":{"maxSize":9}}`)
		w.good(201, "PUT", photo, "new")
	})
}

func TestExportsWarnOfFiles(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		w.good(202, "PATCH", base+"/document/c/a", `{"_files":{"own":"`+strings.Repeat("x", ChunkBytes)+`"}}`)
		for _, want := range []bool{false, true} {
			for _, reply := range []string{w.good(200, "GET", base+"/export/c", "").String(), w.good(200, "POST", base+"/export", `{"query":"FOR d IN c RETURN d"}`).String()} {
				if strings.Contains(reply, LacksFilesWarning) != want {
					t.Errorf("%.100s: want a warning: %t", reply, want)
				}
			}
			for format, name := range map[string]string{"csv": warningHeader, "jsonl": "Trailer:" + warningHeader} {
				if h := w.sendUnchecked("GET", base+"/export/c?format="+format, "").Header(); (h[name] != nil) != want {
					t.Errorf("%s has %v, want a warning: %t", format, h, want)
				}
			}
			w.good(201, "PUT", base+"/files/c/b/photo", "x")
		}
		csv := w.sendUnchecked("GET", base+"/export/c?format=csv&offset=1", "").Body.String()
		if got := w.sendUnchecked("POST", base+"/import?collection=c&format=csv&details=true", csv).Body.String(); !strings.Contains(got, "without their bytes") {
			t.Errorf("the import of descriptors as text gives %s", got)
		}
	})
}

func TestNullIsNoFile(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		courier := w.caller("courier", `{"collections":{"c":["read","write"]},"fields":{"c":{"change":["_files.photo"]}}}`)
		w.bad(404, 30220, "DELETE", photo, "")
		w.good(202, "PATCH", base+"/document/c/a", `{"_files":{"photo":null,"other":null}}`)
		w.bad(404, 30220, "DELETE", photo, "")
		w.bad(404, 30220, "GET", photo, "")
		w.good(201, "PUT", photo, "x", append(courier, ifNoneMatch, "*")...)
		w.wantFile(200, photo, "x")
		if list := field(t, w.good(200, "GET", base+"/document/c/a", ""), "_files"); list.Len() != 1 {
			t.Errorf("_files is %s, want only the photo", list)
		}
	})
}

func TestMaterializedRowsOnlyDescribeFiles(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		w.good(201, "PUT", photo, "x")
		w.good(200, "POST", base+"/collection", `{"name":"m","materialized":"FOR d IN c RETURN d"}`)
		w.refusesUnread(400, base+"/files/m/a/photo")
		w.bad(404, 30220, "GET", base+"/files/m/a/photo", "")
		if got := w.call("POST", base+"/files/m/a/photo/link", "{}"); got.status != 400 || !strings.Contains(got.body, "materialized query") {
			t.Errorf("a link gives %d %s", got.status, got.body)
		}
		w.deploy("f", "export default (event, db, { files }) => { try { return files.link('m', 'a', 'photo') } catch (e) { return e.message } }", "")
		if got := w.callFunction("f", "{}"); !strings.Contains(got, "materialized query") {
			t.Errorf("a function's link gives %s", got)
		}
	})
}

func TestFilesAndTheStorageLimit(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		content := seededBytes(40_000)
		w.most.Store(&api.TenantLimits{StoredBytes: 100_000})
		w.good(201, "PUT", photo, content)
		w.good(201, "PUT", photo+"2", content)
		w.bad(429, 30046, "PUT", photo+"3", content)
		w.putStream(429, photo+"3", -1, strings.NewReader(content))

		w.most.Store(&api.TenantLimits{StoredBytes: 50_000})
		w.server.Service().MeasureTenants()
		w.bad(429, 30046, "POST", base+"/document/c", `{}`)
		w.good(200, "DELETE", photo, "")
		w.good(202, "DELETE", base+"/document/c/a", "")
		w.server.Service().MeasureTenants()
		w.good(201, "PUT", base+"/files/c/b/photo", content)
	})
}
