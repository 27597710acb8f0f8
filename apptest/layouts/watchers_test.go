package layouts

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/region"
)

// watcher is the rows that a feed or a live query has delivered so far. It uses the Go client, which reconnects.
type watcher struct {
	io.Closer
	rows    []any
	advance func(context.Context) error
}

// watch adds a step that opens a watcher. Whenever the area looks at it, it must reach the result of a query.
func (p *program) watch(open step, query string, start func(context.Context, *user, *client.Client) (*watcher, error)) {
	id := fmt.Sprint(len(p.steps))
	open.run = func(u *user) answer {
		if a := u.send(open.request); !a.ok() { // the client would hide a refusal by going to a member
			return a
		}
		c, err := u.newClient()
		if err != nil {
			return failure(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), u.patience)
		defer cancel()
		w, err := start(ctx, u, c)
		if err != nil {
			return failure(err)
		}
		if earlier := u.watchers[id]; earlier != nil {
			_ = earlier.Close()
		}
		u.watchers[id] = w
		return success(w.rows)
	}
	p.read("open "+open.name, open)
	p.watched[p.area] = append(p.watched[p.area], &step{name: "follow " + open.name, unordered: open.unordered, oracle: answerTo(cursor("%s", query)),
		run: func(u *user) answer { return u.await(u.watchers[id]) }})
}

// newClient returns a client with the entrance and the session of the user.
func (u *user) newClient() (*client.Client, error) {
	url, _ := u.entrance(u.at)
	c, err := client.New(client.Config{URL: url, APIKey: apiKey, Fabric: u.name, HTTP: u.http, Deadline: u.patience})
	if err == nil {
		c.SetSession(u.session)
	}
	return c, err
}

// await reads until the watcher has the rows that the step wants.
func (u *user) await(w *watcher) answer {
	if w == nil {
		return failure(io.ErrClosedPipe)
	}
	ctx, cancel := context.WithTimeout(context.Background(), u.patience)
	defer cancel()
	for {
		differs := u.compare(success(w.rows))
		if differs == nil {
			return success(w.rows)
		}
		if err := w.advance(ctx); err != nil {
			u.exchanges = append(u.exchanges, differs.Error())
			return failure(err)
		}
	}
}

func (p *program) lookAtWatchers() {
	for _, st := range p.watched[p.area] {
		p.read(st.name, *st)
	}
}

func (p *program) changeAndLook() {
	p.changeOrder()
	p.changeOrder()
	p.lookAtWatchers()
}

func feedsArea() area {
	return area{name: "feeds", period: 8, turns: 2, next: (*program).changeAndLook, end: (*program).lookAtWatchers, begin: func(p *program) {
		resumeEvery := 2 + p.IntN(6)
		open := step{name: "a feed", request: "GET /changes?since=now&collection=orders", scans: true, unordered: true}
		p.watch(open, "FOR o IN orders RETURN o", func(ctx context.Context, u *user, c *client.Client) (*watcher, error) {
			feed := c.Changes(client.FeedConfig{Collection: "orders"})
			if err := feed.Open(ctx); err != nil {
				return nil, err
			}
			return mirror(feed, items(u.fetch(cursor("FOR o IN orders RETURN o")).body), resumeEvery), nil
		})
	}}
}

// mirror applies a feed to a copy of a collection. A change that is lost, or out of order for its key, leaves the copy wrong.
func mirror(feed *client.Feed, rows []any, resumeEvery int) *watcher {
	byKey := map[any]any{}
	for _, row := range rows {
		byKey[member(row, "_key")] = row
	}
	w, messages := &watcher{Closer: feed, rows: rows}, 0
	w.advance = func(ctx context.Context) error {
		if messages++; messages%resumeEvery == 0 {
			_ = feed.Close() // Next resumes from the token
		}
		message, err := feed.Next(ctx)
		for _, change := range message.Changes {
			if change.Type == "remove" {
				delete(byKey, change.Key)
			} else if change.Document != nil {
				byKey[change.Key] = decode(change.Document)
			}
		}
		w.rows = slices.Collect(maps.Values(byKey))
		return err
	}
	return w
}

func liveArea() area {
	return area{name: "live", period: 6, turns: 2, next: (*program).changeAndLook, end: (*program).lookAtWatchers, begin: func(p *program) {
		own := step{name: "one customer", request: fmt.Sprintf(
			`FOR o IN orders FILTER o.customer == '$%s' FOR x IN products FILTER x._key == o.product SORT o.name RETURN [o._key, o.total * x.price]`,
			oneOf(p, p.customers(settled)...))}
		for _, q := range []step{p.scan(), oneOf(p, own, p.join())} {
			text := q.request
			q.request = fmt.Sprintf(`POST /live {"query":%q}`, text)
			p.watch(q, text, func(ctx context.Context, u *user, c *client.Client) (*watcher, error) {
				live := c.Live(client.Query{Text: u.render(text)}, 0)
				w := &watcher{Closer: live}
				w.advance = func(ctx context.Context) error {
					rows, err := live.Next(ctx)
					w.rows = items(decode([]byte(encode(rows))))
					return err
				}
				return w, w.advance(ctx)
			})
		}
	}}
}

func materializedRowsArea() area {
	return materializedArea("materialized", "drafts", false, `FOR o IN drafts FILTER o.status == 'open' RETURN {name: o.name, total: o.total}`)
}

func materializedTotalsArea() area {
	a := materializedArea("materialized-totals", "sales", true,
		`FOR o IN sales COLLECT status = o.status AGGREGATE n = COUNT(), total = SUM(o.total), mean = AVG(o.total) RETURN {status, n, total, mean}`)
	a.forbiddenBy = []region.Policy{region.Refuse}
	return a
}

func materializedJoinsArea() area {
	a := materializedArea("materialized-joins", "bids", true,
		`FOR o IN bids SORT o.total DESC, o.name LIMIT 4 RETURN {_key: o.name, total: o.total}`,
		`FOR o IN bids FOR x IN products FILTER x._key == o.product COLLECT s = o.status AGGREGATE most = MAX(o.total * x.price) RETURN {_key: s, most}`)
	a.forbiddenBy = []region.Policy{region.Refuse, region.Aggregates}
	return a
}

// materializedArea has a source of its own, so that other seeds do not pay for the upkeep. Rows across regions are global.
func materializedArea(name, source string, acrossRegions bool, queries ...string) area {
	a := area{name: name, period: 14, turns: 3, collections: []string{source},
		definitions: []string{fmt.Sprintf(`POST /collection {"name":%q,"placement":PLACED(customer)}`, source)}}
	for i, query := range queries {
		a.definitions = append(a.definitions, fmt.Sprintf(`POST /collection {"name":"%s_%d","materialized":%q,"acrossRegions":%t}`, source, i, query, acrossRegions))
	}
	a.begin = func(p *program) { p.load(source, p.most(p.keys('o', everybody)), p.order) }
	a.next = func(p *program) {
		k := p.key('o')
		p.send("write", oneOf(p, "POST /document/%s?overwriteMode=replace "+p.order(k), "DELETE /document/%s/~"+string(k)), source).auxiliary = true
		p.read("read", step{request: cursor("FOR r IN %s_%d RETURN r", source, p.IntN(len(queries))), scans: !acrossRegions, unordered: true})
	}
	return a
}
