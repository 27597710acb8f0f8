package http_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// orderFeed reads the change feed of orders from the token since until the response contains until. It returns each change as
// "type key", and the raw response.
func (w *world) orderFeed(since, until string, header []string) (summaries []string, text string) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 20*time.Second)
	defer cancel()
	hr := httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost"+base+"/changes?collection=orders&since="+since, nil)
	hr.Header.Set(header[0], header[1])
	rec := &cancelingRecorder{ResponseRecorder: httptest.NewRecorder(), text: []byte(until), cancel: cancel}
	w.server.ServeHTTP(rec, hr)
	text = rec.Body.String()
	for line := range strings.Lines(text) {
		data, ok := strings.CutPrefix(line, "data: ")
		if !ok {
			continue
		}
		message, err := value.Parse([]byte(data), value.DefaultLimits)
		if err != nil {
			w.t.Fatal(err)
		}
		changes, _ := message.Get("changes")
		for _, ch := range changes.Items() {
			summaries = append(summaries, field(w.t, ch, "type").Str()+" "+field(w.t, ch, "key").Str())
		}
	}
	return summaries, text
}

// The feed of a caller with a row rule reports a removal when one of its documents is deleted or changes owner. It reports
// nothing about documents that the caller could never see.
func TestRowFilteredFeedReportsRemovals(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"collections":{"orders":["read"]},"rows":{"orders":"d.owner == @user"}}`)
		now := field(t, w.good(201, "POST", base+"/changes/ticket?collection=orders&since=now", "", ann...), "since").Str()
		w.good(202, "PATCH", base+"/document/orders/a1", `{"owner":"bob"}`)
		w.good(202, "PATCH", base+"/document/orders/a1", `{"sum":11}`)
		w.good(202, "PATCH", base+"/document/orders/b1", `{"sum":31}`)
		w.good(202, "DELETE", base+"/document/orders/b1", "")
		w.good(202, "DELETE", base+"/document/orders/a2", "")
		w.good(202, "PATCH", base+"/document/orders/a1", `{"owner":"ann"}`)
		w.good(202, "POST", base+"/document/orders", `{"_key":"end","owner":"ann"}`)
		got, text := w.orderFeed(now, `"key":"end"`, ann)
		if want := []string{"remove a1", "remove a2", "write a1", "write end"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q: %s", got, want, text)
		}
		if strings.Count(text, `AAAAAA","origin"`) != 2 { // the content hash is blanked in revisions that ann may not see
			t.Errorf("revisions of the removed documents: %s", text)
		}
	})
}

// Once the location has discarded the old versions of changed documents, a caller with a row rule gets 410 and must read again.
// Feeds of unrestricted callers and feeds from the start still work.
func TestRowFilteredFeedCannotResumeWithoutOldVersions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"collections":{"orders":["read"]},"rows":{"orders":"d.owner == @user"}}`)
		now := field(t, w.good(201, "POST", base+"/changes/ticket?collection=orders&since=now", "", ann...), "since").Str()
		w.big("fill") // writes about 5 MB to another collection
		later := field(t, w.good(201, "POST", base+"/changes/ticket?collection=orders&since=now", "", ann...), "since").Str()
		if _, text := w.orderFeed(now, "id: ", ann); !strings.HasPrefix(text, ": selvedge") {
			t.Errorf("nothing of the orders has changed, but: %s", text)
		}
		w.good(202, "PATCH", base+"/document/orders/a1", `{"owner":"bob"}`)
		w.good(202, "POST", base+"/document/orders", `{"_key":"end","owner":"ann"}`)
		if got, text := w.orderFeed(later, `"key":"end"`, ann); !slices.Equal(got, []string{"remove a1", "write end"}) {
			t.Errorf("before the eviction: %s", text)
		}
		w.big("more")
		w.big("most")
		w.bad(410, 30010, "GET", base+"/changes?collection=orders&since="+later, "", ann...)
		root := []string{"Authorization", "apikey " + rootKey}
		for _, who := range [][]string{root, ann} {
			if got, text := w.orderFeed("start", `"key":"end"`, who); !slices.Contains(got, "write end") {
				t.Errorf("from the start: %s", text)
			}
		}
		if got, text := w.orderFeed(now, `"key":"end"`, root); !slices.Equal(got, []string{"write a1", "write end"}) {
			t.Errorf("got %q: %s", got, text)
		}
	})
}

// A caller with a row rule may not list the conflicts of that collection. An empty list would wrongly suggest that there are none.
func TestRowFilteredCallerCannotListConflicts(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"collections":{"orders":["read"],"products":["read"]},"rows":{"orders":"d.owner == @user"}}`)
		w.bad(403, 11, "GET", base+"/conflicts?collection=orders", "", ann...)
		w.good(200, "GET", base+"/conflicts?collection=products", "", ann...)
		w.good(200, "GET", base+"/conflicts", "", ann...)
	})
}

// An insert-only caller gets the same explicit 403 for other writes, whether or not the document exists.
func TestInsertOnlyCallerCannotModifyDocuments(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"collections":{"orders":["write"]}}`)
		w.good(202, "POST", base+"/document/orders", `{"_key":"new"}`, ann...)
		for _, key := range []string{"new", "none"} {
			for _, method := range []string{"PATCH", "PUT", "DELETE"} {
				if a := w.call(method, base+"/document/orders/"+key, `{}`, ann...); a.status != 403 || !strings.Contains(a.body, "can only be inserted") {
					t.Errorf("%s of %s: %d %s", method, key, a.status, a.body)
				}
			}
		}
	})
}
