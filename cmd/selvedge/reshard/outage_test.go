package reshard

import (
	"strings"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/client"
)

func comparesBeforeOutage(l location) {
	l.send(`POST /collection {"name":"o"}`, `POST /document/o [{"_key":"untouched"},{"_key":"a"},{"_key":"b"},{"_key":"c"}]`)
	o := options("o", "_key")
	l.before(setsReadOnly, func() { l.send(`PATCH /document/o2/c {"foreign":true}`) }).refused(o, "differ in the row c")
	l.send(`DELETE /document/o/c`)

	var readOnly, cut atomic.Bool
	watched := l
	watched.intercept = func(request string) string {
		switch {
		case strings.Contains(request, setsReadOnly):
			l.send(`PATCH /document/o/a {"last":true}`, `DELETE /document/o/b`)
			readOnly.Store(true)
		case readOnly.Load() && (strings.Contains(request, "/export") || strings.Contains(request, "untouched")):
			l.Errorf("while the source is read-only: %s", request)
		case strings.HasPrefix(request, "GET /export/"):
			l.send(`POST /document/o {}`, `POST /cursor {"query":"UPDATE 'a' WITH {n: RAND()} IN o"}`)
		case strings.Contains(request, "collection=o2&reportCaughtUp") && !cut.Swap(true):
			return `{"error":true,"code":410,"errorNum":410,"errorMessage":"too old","errorCode":"history-gone"}`
		}
		return ""
	}
	o.Finish = true
	watched.start(o)
	if from, to := strings.Join(l.dump("o"), ""), strings.Join(l.dump("o2"), ""); from != to || !cut.Load() {
		l.Errorf("source %s\ntarget %s", from, to)
	}
}

func reportsCaughtUp(l location) {
	l.send(`POST /collection {"name":"feed","placement":{"shardBy":"_key","shards":2}}`,
		`POST /cursor {"query":"INSERT {} INTO feed"}`, `POST /document/feed [{"_key":"a"},{"_key":"b"},{"_key":"c"},{"_key":"d"}]`, `PUT /collection/feed/truncate`)
	token := client.FromStart
	for _, want := range []int{10, 0} {
		feed, got := l.client().Changes(client.FeedConfig{Collection: "feed", Since: token, ReportCaughtUp: true}), 0
		for done := false; !done; {
			m, err := feed.Next(l.Context())
			l.Must(err)
			got, token, done = got+len(m.Changes), m.Token, m.CaughtUp
		}
		if l.Must(feed.Close()); got != want {
			l.Errorf("caught up after %d changes, want %d", got, want)
		}
	}
	l.expect(`GET /changes?reportCaughtUp=true&consistency=stable`, "leave out one")
}
