package layouts

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// user runs one program at a site, in one session.
type user struct {
	*site
	session    string
	patience   time.Duration
	storesBare bool           // see program
	names      map[key]string // the new names of customers that have moved
	regions    map[key]string // their new regions, which other layouts only store in a field
	watchers   map[string]*watcher
	position   string // in the stream clicks
	move       *move  // the one that runs in the background
	current    *step
	at         int      // the entrance of the current step
	exchanges  []string // of the current step, for the report of a difference
}

func (s *site) newUser(storesBare bool) *user {
	return &user{site: s, session: s.session, patience: *patience, storesBare: storesBare, current: new(step),
		names: map[key]string{}, regions: map[key]string{}, watchers: map[string]*watcher{}}
}

func (u *user) regionOf(k key) string { return cmp.Or(u.regions[k.customer()], k.firstRegion()) }

func (u *user) scopeOf(k key) string {
	switch {
	case u.hasRegions():
		return u.regionOf(k)
	case u.shards > 0:
		return u.shardOf(k)
	}
	return ""
}

// whole returns the key that an insert returns.
func (u *user) whole(k key) string {
	switch {
	case u.hasRegions() && k != k.customer():
		return u.whole(k.customer()) + ":" + string(k)
	case u.scopeOf(k) == "":
		return string(k)
	}
	return cmp.Or(u.names[k], u.scopeOf(k)+":"+string(k))
}

// A request has a marker before each key, for the form in which a program knows it:
//
//	#  the key of a new row
//	$  a key that is stored in a field, or compared with one
//	!  like $, for a parent of another team; where that field chooses the shard, a reference needs the whole key
//	~  the key of a row that is looked up
//	^  the region of the row
var markedKey = regexp.MustCompile(`[#$!~^]` + keyPattern)

func (u *user) render(request string) string {
	return markedKey.ReplaceAllStringFunc(u.place(request), func(marked string) string {
		marker, k := marked[0], key(marked[1:])
		switch {
		case marker == '^':
			return u.regionOf(k)
		case marker == '#' && u.names[k] == "" && !(u.hasRegions() && k.placesItself()),
			marker == '$' && u.storesBare && u.shards > 0,
			marker == '!' && u.storesBare && u.shardBy == "_key",
			marker == '~' && u.current.looksUpBare && u.shards > 0:
			return string(k)
		}
		return u.whole(k)
	})
}

// answer is a reply. A status of 0 stands for a failure of the client, and the body then describes it.
type answer struct {
	status int
	body   any
}

func success(body any) answer { return answer{http.StatusOK, body} }

func failure(err error) answer { return answer{body: err.Error()} }

func (a answer) ok() bool { return a.status/100 == 2 }

func member(v any, path ...string) any {
	for _, name := range path {
		object, _ := v.(map[string]any)
		v = object[name]
	}
	return v
}

func items(v any) []any {
	list, _ := v.([]any)
	return list
}

func encode(v any) string {
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err)
	}
	return strings.TrimSpace(text.String())
}

// decode returns the value of a JSON text, and any other text as it is.
func decode(text []byte) (v any) {
	if json.Unmarshal(text, &v) != nil {
		return string(text)
	}
	return v
}

// send sends "METHOD PATH BODY" with pairs of header names and values. While something moves, it repeats a request that was put off,
// as the clients do.
func (u *user) send(request string, headers ...string) (a answer) {
	request = u.render(request)
	_ = testplanet.Poll(u.patience, func() error { // the last answer is the result
		if a = u.sendOnce(request, headers); u.move != nil && a.status == http.StatusServiceUnavailable && member(a.body, "inDoubt") != true {
			return io.ErrNoProgress
		}
		return nil
	})
	return a
}

func (u *user) sendOnce(request string, headers []string) answer {
	words := append(strings.SplitN(request, " ", 3), "")
	url, location := u.entrance(u.at)
	if !strings.HasPrefix(words[1], "/_") {
		url += "/_tenant/demo/_fabric/" + u.name + "/_api"
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*u.patience)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, words[0], url+words[1], strings.NewReader(words[2]))
	if err != nil {
		return failure(err)
	}
	headers = append([]string{"Authorization", "apikey " + apiKey, "Selvedge-Session", u.session, "Selvedge-Deadline", min(u.patience, time.Minute).String()}, headers...)
	for pair := range slices.Chunk(headers, 2) {
		if r.Header.Set(pair[0], pair[1]); pair[1] == "" {
			r.Header.Del(pair[0])
		}
	}
	reply, err := u.http.Do(r)
	if err != nil {
		return failure(err)
	}
	defer reply.Body.Close()
	if u.sets <= 1 { // a token could hide a stale read in another set
		u.session = cmp.Or(reply.Header.Get("Selvedge-Session"), u.session)
	}
	var text []byte
	if !strings.HasPrefix(reply.Header.Get("Content-Type"), "text/event-stream") {
		if text, err = io.ReadAll(reply.Body); err != nil {
			return failure(err)
		}
	}
	u.exchanges = append(u.exchanges, fmt.Sprintf("at %s (entrance %d): %.700s\n\t--> %d %.700s", location, u.at, request, reply.StatusCode, strings.TrimSpace(string(text))))
	if reply.Header.Get("Selvedge-Hidden-Regions") != "" { // a reply that leaves out what a policy forbids is a refusal too
		return answer{http.StatusMisdirectedRequest, map[string]any{"errorCode": "outside-region"}}
	}
	return answer{reply.StatusCode, decode(text)}
}

// require sends requests that must succeed.
func (u *user) require(requests ...string) error {
	for _, request := range requests {
		if a := u.send(request); !a.ok() {
			return fmt.Errorf("layout %s: %s: %d %s", u.name, u.render(request), a.status, encode(a.body))
		}
	}
	return nil
}

// fetch is like send, but reads a cursor to its end and keeps only what a program would use of it.
func (u *user) fetch(request string, headers ...string) answer {
	first := u.send(request, headers...)
	if member(first.body, "hasMore") == nil {
		return first
	}
	rows := items(member(first.body, "result"))
	for a := first; member(a.body, "hasMore") == true; rows = append(rows, items(member(a.body, "result"))...) {
		if a = u.send(fmt.Sprint("PUT /cursor/", member(first.body, "id")), headers...); !a.ok() {
			return a
		}
	}
	if count := member(first.body, "count"); count != nil {
		rows = append(rows, count, member(first.body, "extra", "stats", "fullCount"))
	}
	return success(rows)
}

var keyPrefix = regexp.MustCompile(`\b(s\d+of\d+|eu|us|c\d+[a-f]0):@?`)

// canonical returns the text of an answer without what may differ between layouts.
func (u *user) canonical(a answer) string {
	text := func(v any) string {
		s := fileID.ReplaceAllString(encode(essence(v)), "file")
		for k, name := range u.names {
			s = strings.ReplaceAll(s, name, string(k))
		}
		return keyPrefix.ReplaceAllString(s, "")
	}
	list, isList := a.body.([]any)
	if !isList {
		return fmt.Sprint(a.status, " ", text(a.body))
	}
	rows := make([]string, len(list))
	for i, row := range list {
		rows[i] = text(row)
	}
	if u.current.unordered {
		slices.Sort(rows)
	}
	return fmt.Sprint(a.status, " ", rows)
}

// essence returns a copy of a value without revisions and the wording of errors.
func essence(v any) any {
	switch v := v.(type) {
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = essence(v[i])
		}
		return list
	case map[string]any:
		object := map[string]any{}
		for name := range v {
			if !slices.Contains([]string{"_rev", "_oldRev", "errorMessage", "errorHelp"}, name) {
				object[name] = essence(v[name])
			}
		}
		return object
	}
	return v
}
