package http_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// Revoking a caller's permissions ends its feeds, cursors and transactions. Its feed delivers nothing that was written afterwards.
func TestRevocationEndsFeedsCursorsAndTransactions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"collections":{"orders":["read","write"]}}`)
		cursor := field(t, w.good(201, "POST", base+"/cursor", `{"query":"FOR o IN orders RETURN o","batchSize":1}`, ann...), "id").Str()
		txID := field(t, w.good(201, "POST", base+"/transaction/begin", `{"collections":{"write":["orders"]}}`, ann...), "result.id").Str()
		w.good(202, "POST", base+"/document/orders", `{"_key":"written"}`, append(ann, "x-gdn-trxid", txID)...)
		job := w.call("GET", base+"/document/orders/a1", "", append(ann, asyncHeader, "store")...).header.Get(asyncIDHeader)
		w.awaitJobs()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		hr := httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost"+base+"/changes?since=start", nil)
		hr.Header.Set(ann[0], ann[1])
		var once sync.Once
		feed := &cancelingRecorder{ResponseRecorder: httptest.NewRecorder(), text: []byte(`"a1"`), cancel: func() {
			once.Do(func() { // while the feed is open
				if err := w.access.SetRoles(t.Context(), access.Holder{Tenant: "demo", Name: "ann"}, "_system", nil); err != nil {
					t.Error(err)
				}
				w.good(202, "POST", base+"/document/orders", `{"_key":"later"}`)
			})
		}}
		w.server.ServeHTTP(feed, hr)
		if text := feed.Body.String(); ctx.Err() != nil || strings.Contains(text, "later") || !strings.Contains(text, `"code":403`) {
			t.Errorf("the feed: %v, %s", ctx.Err(), text)
		}
		w.bad(404, 1600, "PUT", base+"/cursor/"+cursor, "", ann...)
		w.bad(403, 11, "PUT", base+"/job/"+job, "", ann...)
		if a := w.call("PUT", base+"/transaction/"+txID, "", ann...); a.status != 404 {
			t.Errorf("the transaction: %d %s", a.status, a.body)
		}
		w.bad(404, 1202, "GET", base+"/document/orders/written", "")
	})
}

// An idle feed ends soon after its caller loses access, and is not affected when another caller does.
func TestIdleFeedEndsOnRevocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"collections":{"orders":["read"]}}`)
		bob := w.caller("bob", `{"collections":{"orders":["read"]}}`)
		ended := map[string]time.Duration{}
		var mu sync.Mutex
		var feeds sync.WaitGroup
		began := time.Now()
		for name, header := range map[string][]string{"ann": ann, "bob": bob} {
			feeds.Go(func() {
				if _, text := w.orderFeed("now", `"code":403`, header); !strings.Contains(text, "the rights of the caller have changed") {
					t.Errorf("the feed of %s ends with %s", name, text)
				}
				mu.Lock()
				defer mu.Unlock()
				ended[name] = time.Since(began)
			})
		}
		synctest.Wait()
		for i, name := range []string{"ann", "bob"} {
			time.Sleep(time.Duration(i) * 5 * time.Second)
			if err := w.access.SetRoles(t.Context(), access.Holder{Tenant: "demo", Name: name}, "_system", nil); err != nil {
				t.Fatal(err)
			}
		}
		feeds.Wait()
		if ended["ann"] > 2*time.Second || ended["bob"] < 5*time.Second || ended["bob"] > 7*time.Second {
			t.Errorf("the feeds ended after %v", ended)
		}
	})
}
