package layouts

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/region"
)

// area is a group of features. Its steps share the shop's customers and orders with those of other areas.
type area struct {
	name        string
	period      int             // it is a part of one in so many seeds; costly areas are rare
	definitions []string        // requests that are sent once for all seeds
	forbiddenBy []region.Policy // must refuse the definitions, whose output leaves the regions
	collections []string        // are compared and emptied after a seed
	global      string          // the one of them that no layout places, if any
	scratch     []string        // are only emptied, because they have generated keys or times
	begin, end  func(*program)  // optional
	next        func(*program)  // adds some steps
	turns       int             // how often next is called
}

func allAreas() []area {
	return []area{
		documentsArea(), generatedKeysArea(), keyValuesArea(), queriesArea(), transactionsArea(), graphsArea(), seriesArea(), promisesArea(), referencesArea(),
		sessionsArea(), endUsersArea(), feedsArea(), streamsArea(), liveArea(), materializedRowsArea(), materializedTotalsArea(),
		materializedJoinsArea(), functionsArea(), triggersArea(),
		schedulesArea(), pipelinesArea(), migrationsArea(), transferArea(), subjectMovesArea(), regionMovesArea(),
		keysArea(), pipelineTotalsArea(), mqttArea(), foreignReferencesArea(), searchArea(), filesArea(),
	}
}

func shopDefinitions() []string {
	return []string{
		`POST /collection {"name":"customers","placement":PLACED(region)}`,
		`POST /collection {"name":"orders","placement":PLACED(customer)}`,
		`POST /index?collection=orders {"type":"persistent","fields":["total"]}`,
		`POST /collection {"name":"products"}`,
		`POST /document/products [{"_key":"tea","price":3},{"_key":"jam","price":5},{"_key":"rye","price":8}]`,
	}
}

// The customers of a seed. Only the settled ones have edges and referrers, which prevent a move, and messages, which keep their keys.
const (
	everybody = "abcdef"
	settled   = "cdef"

	rowsPerCustomer = 3
)

// program is the steps of a seed, and the state of their generator.
type program struct {
	*rand.Rand
	seed       int
	storesBare bool // its references hold the keys that it has chosen, where those suffice, instead of those that inserts return
	steps      []*step
	cleanup    int // the index of the first step that runs after a difference too

	area      string
	serial    int
	watched   map[string][]*step // by area: the steps that compare its feeds or live queries
	published map[string][]click // by stream
}

// areasOf chooses the areas of a seed. The first seeds cover all areas between them.
func areasOf(seed int, areas []area) (chosen []area) {
	r := rand.New(rand.NewPCG(uint64(seed), 1))
	for i, a := range areas {
		if r.IntN(a.period) == 0 || seed <= shortSeeds && (seed+i)%max(2, min(a.period/2, shortSeeds)) == 0 {
			chosen = append(chosen, a)
		}
	}
	return chosen
}

func generate(seed int, areas []area) *program {
	p := &program{Rand: rand.New(rand.NewPCG(uint64(seed), 2)), seed: seed, watched: map[string][]*step{}, published: map[string][]click{}}
	p.storesBare = p.chance(3)
	p.fillShop()
	var turns []area
	for _, a := range areas {
		p.within(a, a.begin)
		turns = append(turns, slices.Repeat([]area{a}, a.turns)...)
	}
	p.Shuffle(len(turns), func(i, j int) { turns[i], turns[j] = turns[j], turns[i] })
	for _, a := range turns {
		p.within(a, a.next)
	}
	areas = append(slices.Clone(areas), area{name: "shop", collections: []string{"orders", "customers"}})
	for _, a := range areas {
		p.within(a, a.end)
		for _, name := range a.collections {
			p.read("contents of "+name, step{request: "GET /export/" + name + "?limit=0", pick: "result", unordered: true, scans: name != a.global, auxiliary: true})
		}
	}
	p.cleanup = len(p.steps)
	for _, a := range areas {
		for _, name := range slices.Concat(a.scratch, a.collections) {
			p.area = a.name
			p.add("truncate "+name, step{request: "PUT /collection/" + name + "/truncateEDITION2(?atomic=false)", pick: "name", scans: name != a.global, auxiliary: true})
		}
	}
	return p
}

func (p *program) within(a area, generate func(*program)) {
	if p.area = a.name; generate != nil {
		generate(p)
	}
}

func (p *program) fillShop() {
	p.area = "shop"
	p.load("customers", p.customers(everybody), p.customer)
	p.load("orders", p.most(p.keys('o', everybody)), p.order)
}

func (p *program) load(collection string, keys []key, document func(key) string) {
	p.add("load "+collection, step{request: "POST /document/" + collection + " " + array(keys, document), bulk: true, auxiliary: true})
}

// add appends a step, at a random location.
func (p *program) add(name string, s step) *step {
	s.area, s.name, s.at, s.looksUpBare = p.area, name, p.IntN(6), p.chance(2)
	p.steps = append(p.steps, &s)
	return &s
}

func (p *program) read(name string, s step) *step {
	s.readOnly = true
	return p.add(name, s)
}

// send appends a step that is one request about the rows whose keys it has.
func (p *program) send(name, format string, arguments ...any) *step {
	return p.add(name, step{request: fmt.Sprintf(format, arguments...), readOnly: strings.HasPrefix(format, "GET")})
}

func cursor(format string, arguments ...any) string {
	return fmt.Sprintf(`POST /cursor {"query":%q}`, fmt.Sprintf(format, arguments...))
}

// answerTo returns an oracle that sends a request.
func answerTo(request string) func(*user) answer {
	return func(u *user) answer { return u.fetch(request) }
}

func constant(body any) func(*user) answer {
	a := success(decode([]byte(encode(body))))
	return func(*user) answer { return a }
}

func (p *program) chance(oneIn int) bool { return p.IntN(oneIn) == 0 }

func oneOf[T any](p *program, choices ...T) T { return choices[p.IntN(len(choices))] }

func (p *program) customers(letters string) (keys []key) {
	for _, letter := range letters {
		keys = append(keys, key(fmt.Sprintf("c%d%c0", p.seed, letter)))
	}
	return keys
}

// keys returns all keys that rows of a kind can have.
func (p *program) keys(kind rune, letters string) (keys []key) {
	for _, letter := range letters {
		for n := range rowsPerCustomer {
			keys = append(keys, key(fmt.Sprintf("%c%d%c%d", kind, p.seed, letter, n+1)))
		}
	}
	return keys
}

func (p *program) key(kind rune) key { return oneOf(p, p.keys(kind, everybody)...) }

func (p *program) sample(keys []key, count int) []key {
	p.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	return keys[:count]
}

func (p *program) most(keys []key) []key { return p.sample(keys, len(keys)*3/4) }

// few returns up to three different keys, which often belong to one customer.
func (p *program) few(kind rune) []key {
	return p.sample(p.keys(kind, oneOf(p, everybody, string(everybody[p.IntN(len(everybody))]))), 1+p.IntN(rowsPerCustomer))
}

func each(keys []key, text func(key) string) (texts []string) {
	for _, k := range keys {
		texts = append(texts, text(k))
	}
	return texts
}

func array(keys []key, item func(key) string) string {
	return "[" + strings.Join(each(keys, item), ",") + "]"
}

func lookup(k key) string { return `"~` + string(k) + `"` }

// owned returns the members that place a row with its customer. Queries sort by name, because keys sort by their prefixes.
func owned(k key) string {
	return fmt.Sprintf(`"name":%q,"customer":"$%s","team":%q`, k, k.customer(), k.team())
}

func (p *program) city() string { return oneOf(p, "Oslo", "Lima", "Pune") }

func (p *program) status() string { return oneOf(p, "open", "paid", "sent") }

func (p *program) total() int { return p.IntN(12) }

func (p *program) customer(k key) string {
	return fmt.Sprintf(`{"_key":"#%s","name":"%[1]s","region":"^%[1]s","team":%q,"city":%q,"friend":"$%s"}`, k, k.team(), p.city(), oneOf(p, p.customers(settled)...))
}

func (p *program) orderFields(k key) string {
	return fmt.Sprintf(`%s,"status":%q,"total":%d,"product":%q,"tags":%s`, owned(k), p.status(), p.total(), oneOf(p, "tea", "jam", "rye", "gone"),
		oneOf(p, `[]`, `["gift"]`, `["gift","rush"]`))
}

func (p *program) order(k key) string { return fmt.Sprintf(`{"_key":"#%s",%s}`, k, p.orderFields(k)) }

// changeOrder adds a write for the areas that observe orders.
func (p *program) changeOrder() {
	if k := p.key('o'); p.chance(4) {
		p.send("remove", `DELETE /document/orders/~%s`, k).auxiliary = true
	} else {
		p.send("overwrite", `POST /document/orders?overwriteMode=replace %s`, p.order(k)).auxiliary = true
	}
}
