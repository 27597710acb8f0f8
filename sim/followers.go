package sim

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/sim/check"
)

// follower is a simulated client that mirrors all replicated collections, using only a change feed. It reads at one location
// after another, always from its last resume token, and at the end its copy must equal the collections. Unless it is pinned, it
// skips collections with references (foreign keys), whose feeds cannot resume at another location.
type follower struct {
	w       *world
	rng     random
	name    string
	site    *site
	pinned  bool // it switches location only when its own stops serving
	token   string
	docs    map[string]string // by id: the JSON of each document as clients get it
	visited map[string]bool   // the locations read from, by site.book: an id that changes if one is removed and joins again
	log     []string          // the changes received, if tracing is on
}

// planFollowers starts three readers of change feeds. Delays are in microseconds of virtual time.
func (w *world) planFollowers() {
	rng := w.rng // a copy, so that readers do not change the other random events
	for i, name := range []string{"one that stays", "one that moves", "one that restarts"} {
		f := &follower{w: w, rng: rng.split(), name: name, site: w.sites[i%len(w.sites)], pinned: i == 0, token: "start", docs: map[string]string{}, visited: map[string]bool{}}
		w.copies = append(w.copies, f)
		w.after(f.rng.between(100_000, 900_000), f.act)
		if i == 2 {
			w.after(f.rng.between(5_000_000, 20_000_000), f.restart)
		}
	}
}

// act may switch to another location, reads the feed there, and schedules its next call.
func (f *follower) act() {
	if list := f.w.serving(); len(list) > 0 && (!f.site.serves() || !f.pinned && f.rng.chance(15)) {
		f.site = pick(&f.rng, list)
	}
	if slices.ContainsFunc(f.w.gone, func(incarnation string) bool { return f.visited[incarnation] }) {
		// A location that it read from was removed and has discarded its disk. The copy may hold writes that no other location has.
		f.restart()
	}
	if f.site.serves() {
		f.read()
	}
	f.w.after(f.rng.between(50_000, 1_500_000), f.act)
}

// read applies all available feed messages after the token.
func (f *follower) read() {
	since, err := fabric.ParseToken(f.token)
	if err != nil {
		f.w.fail(check.Feeds, f.site, "the token %s is refused: %v", f.token, err)
		return
	}
	feed, err := f.open(since)
	f.visited[f.site.book()] = true
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // a feed returns available messages before it checks the context
	for err == nil {
		var m fabric.Message
		if m, err = feed.Next(ctx); err == nil {
			f.apply(&m)
		}
	}
	switch codeOf(err) {
	case "": // no error of the fabric: the cancelled context has ended the loop
	case fabric.HistoryGone:
		f.w.count.FeedsGone++
		f.restart()
	default:
		f.w.fail(check.Feeds, f.site, "resuming the feed from %s: %v", f.token, err)
	}
}

// open prefers the feed that clients get where truncations are deferred, because only that lists their removals.
func (f *follower) open(since fabric.Token) (*fabric.Feed, error) {
	if f.w.cfg.truncations {
		return f.site.core.Changes(since, "")
	}
	return f.site.core.ChangesOnly(since, f.follows)
}

// follows reports whether the reader copies a collection. It skips the local one, which differs by location.
func (f *follower) follows(collection string) bool {
	return collection != "local" && (f.pinned || !slices.Contains(linkedNames(), collection))
}

func (f *follower) apply(m *fabric.Message) {
	f.w.count.Told++  // counts feed messages
	f.w.tamperFeed(m) // injects a bug in runs that test the checker itself
	for _, ch := range m.Changes {
		if !f.follows(ch.Collection) {
			continue
		}
		id := ch.Collection + "/" + ch.Key
		if f.w.cfg.Trace != nil {
			f.log = append(f.log, f.site.name+" "+ch.Type+" "+id+" "+string(ch.Document))
		}
		switch ch.Type {
		case "write":
			f.docs[id] = string(ch.Document)
		case "remove", "expire":
			delete(f.docs, id)
		case "drop":
			maps.DeleteFunc(f.docs, func(id, _ string) bool { return strings.HasPrefix(id, ch.Collection+"/") })
		}
	}
	f.token = m.Token.String()
}

// restart rebuilds the copy, as a client must when its token is too old: it takes a new token, and then reads the collections.
func (f *follower) restart() {
	if !f.site.serves() {
		return
	}
	now, _ := fabric.ParseToken("now")
	feed, err := f.site.core.ChangesOnly(now, f.follows)
	if err != nil {
		f.w.fail(check.Feeds, f.site, "following from now: %v", err)
		return
	}
	f.token, f.docs, f.visited = feed.Opened().String(), f.documents(), map[string]bool{f.site.book(): true}
}

// documents reads the followed collections directly from the reader's location.
func (f *follower) documents() map[string]string {
	s, out := f.site, map[string]string{}
	v := s.core.NewView(s.wall())
	defer func() { _ = v.Close() }()
	for _, c := range v.Collections() {
		if c.Local || !c.HoldsDocuments() || !f.follows(c.Name) {
			continue
		}
		if err := v.Each(c.Name, "", false, func(d fabric.Document) bool {
			out[d.ID()] = string(d.AppendServed(nil))
			return true
		}); err != nil {
			s.w.fail(check.Feeds, s, "reading %s: %v", c.Name, err)
		}
	}
	return out
}

// checkFollowers resumes every reader at every location, and compares its copy with the collections there.
func (w *world) checkFollowers() {
	for _, f := range w.copies {
		for _, s := range w.live() {
			moved := *f
			moved.site, moved.docs, moved.log = s, maps.Clone(f.docs), slices.Clone(f.log)
			moved.read()
			moved.compare()
		}
	}
}

// compare reports each difference between the copy and the location's collections.
func (f *follower) compare() {
	actual := f.documents()
	ids := slices.Sorted(maps.Keys(actual))
	for _, id := range slices.Sorted(maps.Keys(f.docs)) {
		if _, ok := actual[id]; !ok {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		if f.docs[id] == actual[id] {
			continue
		}
		f.w.fail(check.Feeds, f.site, "%s has %s as %q, which is %q", f.name, id, f.docs[id], actual[id])
		for _, line := range f.log {
			if strings.Contains(line, " "+id+" ") {
				f.w.trace("%s received: %s", f.name, line)
			}
		}
	}
}
