package http_test

import (
	"bytes"
	"fmt"
	"image"
	_ "image/jpeg"
	"image/png"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
)

const (
	publicPhoto    = base + "/public/c/a/photo"
	fileProperties = base + "/collection/c/properties"
	thumbsOnly     = `"files":{"public":{"sizes":{"thumb":{"width":8}}}}`
	allPublic      = `"files":{"public":{"originals":true,"sizes":{"thumb":{"width":8}}}}`
)

func greyPNG(width, height int) string {
	var out bytes.Buffer
	_ = png.Encode(&out, image.NewGray(image.Rect(0, 0, width, height)))
	return out.String()
}

// visit sends a GET without a credential.
func (w *world) visit(status int, path, text string) http.Header {
	w.t.Helper()
	got := w.sendUnchecked("GET", path, "", "Authorization", "")
	if got.Code != status || !strings.Contains(got.Body.String(), text) {
		w.t.Fatalf("GET %s: %d %.300q, want %d with %q", path, got.Code, got.Body, status, text)
	}
	return got.Header()
}

func (w *world) wantImage(path string, width, height int) http.Header {
	w.t.Helper()
	got := w.sendUnchecked("GET", path, "", "Authorization", "")
	if c, _, err := image.DecodeConfig(bytes.NewReader(got.Body.Bytes())); err != nil || c.Width != width || c.Height != height {
		w.t.Errorf("GET %s: %d %.200q has %d by %d pixels, want %d by %d", path, got.Code, got.Body, c.Width, c.Height, width, height)
	}
	return got.Header()
}

// wantHidden checks that addresses get the reply of a collection that does not exist.
func (w *world) wantHidden(paths ...string) {
	w.t.Helper()
	reply := func(path string) string {
		got := w.sendUnchecked("GET", path, "", "Authorization", "")
		got.Header().Del("X-Gdn-Requestid")
		got.Header().Del("X-Gdn-Responsetime")
		return fmt.Sprint(got.Code, got.Header(), got.Body)
	}
	want := reply(base + "/public/none/a/photo")
	for _, path := range paths {
		if got := reply(path); got != want || !strings.HasPrefix(got, "404") || !strings.Contains(got, "no-store") {
			w.t.Errorf("GET %s: %s, want %s", path, got, want)
		}
	}
}

func wantCachedSizes(t *testing.T, s *Server, want int) {
	t.Helper()
	if time.Sleep(11 * time.Second); s.CachedSizes() != want {
		t.Errorf("%d sizes are kept, want %d", s.CachedSizes(), want)
	}
}

func TestPublicOriginals(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		id := field(t, w.good(201, "PUT", photo, "abcde", "Content-Type", "text/html"), "id").Str()
		w.good(201, "PUT", photo+"-2", "alert(1)", "Content-Type", "text/javascript")
		w.good(201, "PUT", base+"/files/c/a/invoice", "private")
		w.wantHidden(publicPhoto)
		w.good(200, "PUT", fileProperties, `{"files":{"public":{"originals":true,"names":["photo","photo-*"],"maxAge":600}}}`)
		for path, want := range map[string]string{"": "public, max-age=60,", "?version=" + id: "public, max-age=600,"} {
			h := w.visit(200, publicPhoto+path, "abcde")
			if !strings.HasPrefix(h.Get("Cache-Control"), want) || h.Get("Selvedge-Session")+h.Get("Vary") != "" || h.Get("X-Content-Type-Options") != "nosniff" ||
				!strings.HasPrefix(h.Get("Content-Security-Policy"), "sandbox;") || !strings.HasPrefix(h.Get("Content-Disposition"), "attachment") {
				t.Error(path, h)
			}
		}
		if h := w.wantFile(200, publicPhoto+"-2", "alert(1)"); h.Get("Content-Type") != "application/octet-stream" {
			t.Error("a script keeps its type:", h)
		}
		w.good(201, "PUT", photo+"-3", "text", "Content-Type", "text/plain")
		for query, want := range map[string]string{"": "inline", "?download=true": "attachment"} {
			if h := w.visit(200, publicPhoto+"-3"+query, "text"); !strings.HasPrefix(h.Get("Content-Disposition"), want) {
				t.Error(query, h)
			}
		}
		w.send(t, "GET", publicPhoto, "") // checks the reply against the OpenAPI document
		w.wantFile(206, publicPhoto, "bc", "Range", "bytes=1-2", "Authorization", "bearer wrong")
		if h := w.wantFile(304, publicPhoto, "", ifNoneMatch, etagOf("abcde")); !strings.HasPrefix(h.Get("Cache-Control"), "public") {
			t.Error(h)
		}
		if got := w.sendUnchecked("HEAD", publicPhoto, "", "Authorization", ""); got.Header().Get("Content-Length") != "5" || got.Body.Len() > 0 {
			t.Error(got)
		}
		w.wantHidden(base+"/public/c/a/invoice", base+"/public/c/b/photo", base+"/public/c/none/photo", base+"/public/c/a%20b/photo", publicPhoto+"/thumb", publicPhoto+"?version=old",
			base+"/public/_users/root/photo", base+"/public/_system.files/a/photo", "/_fabric/none/_api/public/c/a/photo", "/_tenant/none/_fabric/_system/_api/public/c/a/photo")
		w.bad(401, 11, "GET", photo, "", "Authorization", "")
	})
}

func TestPublicSizes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		const thumb = publicPhoto + "/thumb"
		w.good(200, "PUT", fileProperties, "{"+thumbsOnly+"}")
		id := field(t, w.good(201, "PUT", photo, greyPNG(32, 16), "Content-Type", "text/html"), "id").Str()
		var visitors sync.WaitGroup
		for range 4 {
			visitors.Go(func() { w.wantImage(thumb+"?version="+id, 8, 4) })
		}
		visitors.Wait()
		h := w.wantImage(thumb, 8, 4)
		if h.Get("Content-Type") != "image/jpeg" {
			t.Error(h)
		}
		w.wantFile(304, thumb, "", ifNoneMatch, h.Get("Etag"))
		w.wantHidden(publicPhoto, publicPhoto+"/large")
		wantCachedSizes(t, w.server, 1)

		w.good(201, "PUT", photo, greyPNG(16, 32))
		w.wantHidden(thumb + "?version=" + id)
		w.wantImage(thumb, 8, 16)
		w.good(200, "PUT", fileProperties, `{"files":{"public":{"sizes":{"thumb":{"width":4,"height":4,"fit":"cover"}}}}}`)
		w.wantImage(thumb, 4, 4)
		wantCachedSizes(t, w.server, 1)

		w.good(201, "PUT", photo, "\x00\x00\x00\x18ftypheic")
		w.visit(415, thumb, "HEIC")
		w.good(201, "PUT", photo, "GIF89a\xff\x7f\xff\x7f\x00\x00\x00")
		w.visit(413, thumb, "megapixels")
		w.good(201, "PUT", photo, "text", "Content-Type", "image/png")
		w.visit(415, thumb, "not a JPEG")
		w.good(201, "PUT", photo, "%PDF", "Content-Type", "application/pdf")
		w.wantHidden(thumb)
	})
}

func TestSizesGoWithTheirOriginal(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for name, end := range map[string]func(){
			"file":       func() { w.good(200, "DELETE", base+"/files/file/a/photo", "") },
			"document":   func() { w.good(202, "DELETE", base+"/document/document/a", "") },
			"withdrawal": func() { w.good(200, "PUT", base+"/collection/withdrawal/properties", `{"files":{"maxSize":9}}`) },
			"expiry": func() {
				w.good(201, "POST", base+"/index?collection=expiry", `{"type":"ttl","fields":["at"],"expireAfter":5}`)
				time.Sleep(6 * time.Second)
			},
			"drop": func() {
				w.good(200, "DELETE", base+"/collection/drop", "")
				w.good(200, "POST", base+"/collection", `{"name":"drop"}`)
				w.good(202, "POST", base+"/document/drop", `{"_key":"a"}`)
				w.good(201, "PUT", base+"/files/drop/a/photo", greyPNG(8, 8))
			},
		} {
			w.good(200, "POST", base+"/collection", `{"name":"`+name+`",`+allPublic+`}`)
			w.good(202, "POST", base+"/document/"+name, fmt.Sprintf(`{"_key":"a","at":%d}`, w.server.Service().Now()/1000))
			w.good(201, "PUT", base+"/files/"+name+"/a/photo", greyPNG(8, 8))
			address := base + "/public/" + name + "/a/photo"
			w.wantImage(address+"/thumb", 8, 8)
			end()
			w.wantHidden(address, address+"/thumb")
			wantCachedSizes(t, w.server, 0)
		}
	})
}

func TestWhoMayDeclarePublicFiles(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		const admin = `{"collections":{"c":["read","write","admin"],"d":["read","write","admin"]}`
		partial := w.caller("partial", admin+`,"rows":{"c":"d.owner == @user","d":"d.owner == @user"}}`)
		for _, refused := range [][]string{w.caller("writer", `{"collections":{"c":["read","write"],"d":["read","write"]}}`), partial} {
			w.good(403, "PUT", fileProperties, "{"+allPublic+"}", refused...)
			w.good(403, "POST", base+"/collection", `{"name":"d",`+allPublic+"}", refused...)
		}
		if got := w.good(200, "PUT", fileProperties, "{"+allPublic+"}", w.caller("owner", admin+"}")...); !strings.Contains(got.String(), allPublic) {
			t.Errorf("the description is %s", got)
		}
	})
}

func TestPublicFilesNeedAllLocationsUpgraded(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t, lastRelease)
		if got := w.call("POST", base+"/collection", `{"name":"c",`+allPublic+"}"); !strings.Contains(got.body, "upgrade all locations") {
			t.Error(got.status, got.body)
		}
		w.good(200, "POST", base+"/collection", `{"name":"c","files":{"maxSize":9}}`)
	})
}

func TestConcurrentDeclarationsOfPublicFiles(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		w.addSyd()
		fra, syd := w.gateway("fra"), w.gateway("syd")
		concurrently := func(method, path, earlier, later string) {
			heal := w.loseSyd()
			w.server = fra
			w.good(200, method, path, earlier)
			time.Sleep(time.Second)
			w.server = syd
			w.good(200, method, path, later)
			heal()
			w.converge()
		}
		w.good(201, "PUT", photo, greyPNG(8, 8))
		w.good(200, "PUT", fileProperties, "{"+thumbsOnly+"}")
		concurrently("PUT", fileProperties, `{"files":null}`, "{"+allPublic+"}")
		concurrently("POST", base+"/collection", `{"name":"d","files":{"maxSize":9}}`, `{"name":"d",`+allPublic+"}")
		for _, at := range []*Server{fra, syd} {
			w.use(at)
			w.wantHidden(publicPhoto, publicPhoto+"/thumb")
			if got := w.good(200, "GET", base+"/collection/d/properties", "").String(); strings.Contains(got, "public") {
				t.Error(got)
			}
		}
		concurrently("PUT", fileProperties, "{"+thumbsOnly+"}", "{"+allPublic+"}")
		w.wantImage(publicPhoto+"/thumb", 8, 8)
		w.wantHidden(publicPhoto)
		w.good(200, "PUT", fileProperties, "{"+allPublic+"}")
		w.loseSyd()
		w.wantImage(publicPhoto, 8, 8)
	})
}

func TestPublicFilesInRegionsAndShards(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		const placed, key = base + "/public/placed/eu:ann:a/photo", `{"_key":"eu:ann:a"}`
		w.good(200, "POST", base+"/collection", `{"name":"placed","placement":{"by":"_key"},`+allPublic+"}")
		w.good(200, "POST", base+"/collection", `{"name":"private","placement":{"by":"_key"}}`)
		w.good(200, "POST", base+"/collection", `{"name":"c","placement":{"shardBy":"owner","shards":2},`+allPublic+"}")
		w.good(202, "POST", base+"/document/placed", key)
		w.good(202, "POST", base+"/document/private", key)
		whole := field(t, w.good(202, "POST", base+"/document/c", `{"_key":"a","owner":"ann"}`), "_key").Str()
		large := greyPNG(16, 16) + seededBytes(PieceBytes)
		w.good(201, "PUT", base+"/files/placed/eu:ann:a/photo", large)
		w.good(201, "PUT", base+"/files/private/eu:ann:a/photo", "x")
		w.good(201, "PUT", photo, greyPNG(16, 16))
		w.converge()
		for _, at := range []*Server{w.member, w.outsider} {
			w.use(at)
			if h := w.wantFile(200, placed, large, "Authorization", ""); !strings.HasPrefix(h.Get("Cache-Control"), "public") {
				t.Error(h)
			}
			piece := w.sendUnchecked("GET", placed, "", "Authorization", "", peer.PieceHeader, "true")
			if piece.Body.String() != large && !strings.HasPrefix(piece.Header().Get("Cache-Control"), "no-store") {
				t.Error("a CDN may keep a piece in place of the file:", piece.Header())
			}
			if got := w.sendUnchecked("HEAD", placed, "", "Authorization", ""); got.Code != 200 || got.Header().Get("Content-Length") != fmt.Sprint(len(large)) {
				t.Error(got.Code, got.Header())
			}
			for _, path := range []string{placed, publicPhoto, base + "/public/c/" + whole + "/photo"} {
				w.wantImage(path+"/thumb", 8, 8)
			}
			w.wantHidden(base+"/public/private/eu:ann:a/photo", base+"/public/placed/none:a/photo", base+"/public/c/none/photo")
		}
		wantCachedSizes(t, w.outsider, 0)
		wantCachedSizes(t, w.member, 2)

		w.setPolicy("eu", region.Refuse)
		if h := w.visit(307, placed+"/thumb", ""); !strings.HasSuffix(h.Get("Location"), "/public/placed/eu:ann:a/photo/thumb") {
			t.Error(h)
		}
		w.wantHidden(base + "/public/private/eu:ann:a/photo")
		w.use(w.member)
		if h := w.wantImage(placed+"/thumb", 8, 8); !strings.HasPrefix(h.Get("Cache-Control"), "private") {
			t.Error("a CDN may keep what must stay in its region:", h)
		}
		if got := w.call("POST", base+"/regions/eu/erasures", `{"subject":"eu:ann"}`); got.status >= 300 {
			t.Fatal(got.status, got.body)
		}
		w.wantHidden(placed, placed+"/thumb")
		w.good(200, "PUT", fileProperties, `{"files":null}`)
		w.wantHidden(publicPhoto + "/thumb")
		wantCachedSizes(t, w.member, 0)
	})
}

func TestPublicFilesAtAFollower(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c",`+allPublic+"}")
		w.good(202, "POST", base+"/document/c", `{"_key":"a"}`)
		w.good(201, "PUT", photo, greyPNG(16, 16))
		w.wantImage(publicPhoto+"/thumb", 8, 8)
		w.moveFabric(followerB, false)
		w.wantImage(publicPhoto+"/thumb", 8, 8)
		w.wantImage(publicPhoto, 16, 16)
		w.good(200, "DELETE", photo, "")
		w.visit(404, publicPhoto+"/thumb", "no public file")
		for _, machine := range []string{owner, followerB} {
			wantCachedSizes(t, w.gateway(machine), 0)
		}
	})
}
