package apptest

import (
	"flag"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestWriteMatrixIsComplete fails if the write matrix lacks an operation that can write, or a kind of promise (a constraint
// that a collection declares).
func TestWriteMatrixIsComplete(t *testing.T) {
	t.Parallel()
	listed := maps.Clone(notDocumentWrites)
	for _, p := range writePaths {
		for _, operation := range p.verbs {
			listed[operation] = p.name
		}
	}
	for _, o := range openapi.Operations() {
		// Operations that need admin and cannot be part of a transaction change definitions, not documents.
		canWrite := o.Right == operation.Write || o.Right == operation.Run || o.Right == operation.Authenticated || o.Right == operation.Admin && o.Transaction == operation.TxJoined || o.Tag == "redis"
		if _, ok := listed[o.ID]; !ok && canWrite && o.Data && o.Method != "GET" && o.Method != "HEAD" {
			t.Errorf("%s (%s %s) can write: add it to writePaths, or to notDocumentWrites with the reason", o.ID, o.Method, o.Path)
		}
		delete(listed, o.ID)
	}
	for id := range listed {
		t.Errorf("the matrix names the operation %s, which does not exist", id)
	}
	bookkeeping := []string{"Owner", "Numbers", "Named"}
	for _, member := range reflect.VisibleFields(reflect.TypeFor[schema.Promises]()) {
		if !slices.Contains(bookkeeping, member.Name) && !slices.ContainsFunc(matrixPromises, func(p matrixPromise) bool { return p.declares == member.Name }) {
			t.Errorf("the promise %s is not in matrixPromises", member.Name)
		}
	}
}

// TestWriteMatrix sends every scenario of every constraint through every write API, with each durability level: at the location
// that enforces the constraint, at one whose copy is stale, and at both during a network partition. It repeats each write, and
// compares the replies and the converged documents with the scenario. With TEST_SIZE=short, except in CI, each cell of the
// matrix runs in only two of the eight rounds.
func TestWriteMatrix(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := newWriteMatrix(t, matrixCells(t), "")
	for _, durability := range []string{"local", "2"} {
		for _, s := range []situation{{name: "at the deciding location"}, {name: "at a stale location", remote: true},
			{name: "cut off, at the deciding location", cut: true}, {name: "cut off, at the other location", remote: true, cut: true}} {
			s.durability = durability
			t.Run(s.name+", durability "+durability, func(t *testing.T) { m.run(t, s) })
		}
	}
}

// situation is where and how all cells of one round write.
type situation struct {
	name       string
	remote     bool // the write goes to syd; fra declares the constraints, and gets the initial and competing writes
	cut        bool // the two locations cannot reach each other
	durability string
}

type writeMatrix struct {
	fra, syd restClient
	cells    []*matrixCell
	round    int
	region   string // the region that stores all collections and streams, or ""
}

// matrixCell is one test case: a scenario of a constraint, written through one API (path) with one kind of write (verb). The
// fields from write on are those of the current round.
type matrixCell struct {
	number     int
	path       *writePath
	verb       writeVerb
	promise    *matrixPromise
	scenario   *writeScenario
	collection string
	keyPrefix  string

	write         matrixWrite
	round         int
	first, repeat restReply
}

func (c *matrixCell) String() string {
	return fmt.Sprintf("%s %s, %s: %s", c.path.name, c.verb, c.promise.name, c.scenario.name)
}

// canExpress reports whether a verb of a path can make the write of a scenario.
func canExpress(p *writePath, verb writeVerb, promise *matrixPromise, s *writeScenario) bool {
	if p.conditional && (promise.declares != "Home" || s.rival.value == nil) { // a conditional path sends the revision of the competing write (rival)
		return false // Preconditions hold for all locations in strong collections only.
	}
	switch verb {
	case verbInsert:
		return s.action == createDocument
	case verbUpsert:
		return s.action != removeDocument && !s.rejectsUpsert
	case verbUpdate, verbReplace:
		return s.action == setValue
	}
	return s.action == removeDocument
}

func matrixCells(t *testing.T) (cells []*matrixCell) {
	for i := range writePaths {
		for j := range matrixPromises {
			path, promise, before := &writePaths[i], &matrixPromises[j], len(cells)
			for _, verb := range slices.Sorted(maps.Keys(path.verbs)) {
				for k := range promise.scenarios {
					if !canExpress(path, verb, promise, &promise.scenarios[k]) {
						continue
					}
					c := &matrixCell{number: len(cells), path: path, verb: verb, promise: promise, scenario: &promise.scenarios[k], collection: promise.name + path.model}
					if promise.exclusive || verb == verbTruncate { // the write affects the whole collection, so the cell needs its own
						c.collection += fmt.Sprint(c.number)
					}
					cells = append(cells, c)
				}
			}
			if len(cells) == before && !path.conditional && !promise.referenced {
				t.Errorf("no scenario of %s fits the path %s", promise.name, path.name)
			}
		}
	}
	return cells
}

var matrixMachines = flag.Int("matrix.machines", 1, "machines of each location in TestWriteMatrix, which uses the last: with 3, a follower")

var matrixDelegated = flag.Bool("matrix.delegated", false, "with -matrix.machines 3, TestWriteMatrix uses a fabric that the other follower runs")

// delegate makes the matrix use a new fabric, which the second machine of each location runs.
func (m *writeMatrix) delegate(t *testing.T) {
	m.admin(t, "POST", "/database", object{"name": "matrix", "options": object{"dcList": "fra,syd"}})
	for _, location := range []*restClient{&m.fra, &m.syd} {
		until(t, "a delegated fabric", func() string {
			var machines struct{ Result []struct{ Name string } }
			r := location.send("GET", "/machines", nil)
			if r.decode(&machines); len(machines.Result) < 3 {
				return r.String()
			}
			if r = location.send("POST", "/machines/"+machines.Result[1].Name+"/fabrics", object{"fabric": "matrix"}); !r.ok() {
				return r.String()
			}
			return ""
		})
		location.prefix = "/_fabric/matrix"
		t.Cleanup(func() { t.Log("the machines at the end:", location.send("GET", "/machines", nil)) })
	}
}

func newWriteMatrix(t *testing.T, cells []*matrixCell, region string) *writeMatrix {
	port := testport.Take(t, 2**matrixMachines)
	dev(t, t.TempDir(), port, "--locations", "fra,syd", "--api-key", apiKey, "--wan", "none", "--machines", fmt.Sprint(*matrixMachines))
	port += 2 * (*matrixMachines - 1)
	m := &writeMatrix{fra: restClient{port: port}, syd: restClient{port: port + 1}, cells: cells, region: region}
	if *matrixDelegated {
		m.delegate(t)
	}
	if region != "" {
		m.createRegion(t)
	}
	m.admin(t, "POST", "/collection", m.withPlacement(object{"name": "results"}))
	m.admin(t, "POST", "/collection", m.withPlacement(object{"name": "vertices"}))
	m.admin(t, "POST", "/document/vertices", object{"_key": "a"})
	var created sync.Map
	var definitions []object
	var orphans []string
	m.forEachCell(func(c *matrixCell) {
		if _, exists := created.LoadOrStore(c.collection, true); !exists {
			m.createCollection(t, c)
		}
	})
	for _, c := range m.cells {
		if c.path.name == "edge" && !slices.ContainsFunc(definitions, func(d object) bool { return d["collection"] == c.collection }) {
			definitions = append(definitions, object{"collection": c.collection, "from": []string{"vertices"}, "to": []string{"vertices"}})
		} else if c.path.name == "vertex" && !slices.Contains(orphans, c.collection) {
			orphans = append(orphans, c.collection)
		}
	}
	m.admin(t, "POST", "/graph", object{"name": "all", "edgeDefinitions": definitions, "orphanCollections": orphans})
	for verb, text := range writeQueries {
		m.admin(t, "POST", "/restql", object{"query": object{"name": verb, "value": text}})
	}
	m.admin(t, "POST", "/streams/writes", m.withPlacement(object{}))
	m.admin(t, "PUT", "/functions/writer", object{"code": writerFunction, "stream": "writes"})
	m.admin(t, "PUT", "/functions/action", object{"code": writerFunction, "action": true})
	for _, c := range m.cells {
		if c.path.worker == "pipeline" {
			if region != "" {
				m.admin(t, "POST", "/streams/"+c.stream(), m.withPlacement(object{}))
			}
			valueType := map[bool]string{false: "LONG", true: "STRING"}[c.promise.name == "child"]
			m.admin(t, "PUT", "/pipelines/"+c.stream(), object{"text": pipelineText(&matrixWrite{verb: c.verb, collection: c.collection, stream: c.stream()}, valueType)})
		}
	}
	if region != "" {
		m.admin(t, "POST", "/collection", object{"name": "global"})
		m.awaitStable(t, "global") // the function and pipeline definitions replicate in the parent fabric, not in the region
	}
	until(t, "active promises", func() string {
		for _, location := range []restClient{m.fra, m.syd} {
			for name := range created.Range {
				if r := location.inRegion(region).send("GET", fmt.Sprint("/collection/", name, "/properties"), nil); !r.ok() || strings.Contains(r.body, `"pending"`) {
					return r.String()
				}
			}
		}
		return ""
	})
	if t.Failed() {
		t.FailNow()
	}
	return m
}

// stream names the stream to which the cell publishes for its function or pipeline. Each cell has a pipeline of its own,
// because a blocked write delays all later ones of the pipeline.
func (c *matrixCell) stream() string {
	if c.path.worker == "pipeline" {
		return fmt.Sprint("rows", c.number)
	}
	return "writes"
}

func (m *writeMatrix) createCollection(t *testing.T, c *matrixCell) {
	switch c.path.model {
	case "kv":
		m.admin(t, "POST", "/kv/"+c.collection, m.withPlacement(object{}))
		m.admin(t, "PUT", "/collection/"+c.collection+"/properties", c.promise.properties)
	default:
		spec := object{"name": c.collection, "type": map[string]int{"": 2, "edge": 3}[c.path.model]}
		maps.Copy(spec, c.promise.properties)
		m.admin(t, "POST", "/collection", m.withPlacement(spec))
	}
	if c.promise.referenced {
		m.admin(t, "POST", "/collection", m.withPlacement(object{"name": c.collection + "children", "invariants": object{"reference": object{"value": c.collection}}}))
	}
}

// admin sends a request to fra that must succeed.
func (m *writeMatrix) admin(t *testing.T, method, path string, body any) restReply {
	t.Helper()
	r := firstItem(m.fra.with("Selvedge-Deadline", "1m").send(method, path, body))
	if !r.ok() {
		t.Errorf("%s %s %s: %s", method, path, jsonText(body), r)
	}
	return r
}

// forEachCell runs step for all cells of the round, many at once, because most of them wait for the other location.
func (m *writeMatrix) forEachCell(step func(*matrixCell)) { m.forEachCellLimited(matrixWorkers, step) }

const matrixWorkers = 96

func (m *writeMatrix) forEachCellLimited(atOnce int, step func(*matrixCell)) {
	var next atomic.Int64
	var workers sync.WaitGroup
	for range atOnce {
		workers.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(m.cells)); i = next.Add(1) - 1 {
				step(m.cells[i])
			}
		})
	}
	workers.Wait()
}

// converge waits until each location has what the other one has acknowledged.
func (m *writeMatrix) converge(t *testing.T) { m.awaitStable(t, "results") }

func (m *writeMatrix) awaitStable(t *testing.T, collection string) {
	for _, location := range []restClient{m.fra, m.syd} {
		until(t, "replication", func() string {
			if r := location.with("Selvedge-Consistency", "stable").send("GET", "/collection/"+collection+"/count", nil); !r.ok() {
				return r.String()
			}
			return ""
		})
	}
}

func (m *writeMatrix) setLinks(t *testing.T, settings object) {
	m.admin(t, "PUT", "/mesh/links/fra/syd", settings)
	m.admin(t, "PUT", "/mesh/links/syd/fra", settings)
}

func (m *writeMatrix) run(t *testing.T, s situation) {
	m.round++
	m.forEachCell(func(c *matrixCell) {
		c.round = m.round
		c.write = matrixWrite{verb: c.verb, collection: c.collection, key: fmt.Sprint(c.keyPrefix, "r", m.round, "c", c.number), stream: c.stream(), cut: s.cut, region: m.region}
		c.write.document = c.documentOf(c.write.key, c.scenario.value)
		if c.promise.exclusive {
			m.store(t, c, "home", c.round) // makes fra the owning location of the collection again
		}
		if c.scenario.seed != nil {
			m.store(t, c, c.write.key, c.scenario.seed)
		}
	})
	m.converge(t)
	if s.cut {
		m.setLinks(t, object{"state": "cut"})
	} else if s.remote {
		m.admin(t, "PUT", "/mesh/links/fra/syd", object{"oneWayMs": 150})
	}
	atOnce := matrixWorkers
	if s.cut && s.durability == "local" {
		atOnce /= 3 // These writes have the short default deadline, which must not pass while they queue on a busy machine.
	}
	var stale atomic.Int64
	m.forEachCellLimited(atOnce, func(c *matrixCell) {
		m.commitRival(t, c)
		if r := c.scenario.rival; s.remote && r != nil && r.target == "" && c.valueAt(m.syd) != jsonText(c.resolve(r.value)) {
			stale.Add(1)
		}
		m.write(t, c, s)
	})
	m.setLinks(t, object{"state": "up", "oneWayMs": 0})
	m.forEachCell(func(c *matrixCell) {
		m.awaitWorker(t, c, s)
		m.awaitCommit(t, c, s)
	})
	m.checkNoOpenTransactions(t, s)
	m.converge(t)
	var committedUndecided atomic.Int64
	m.forEachCell(func(c *matrixCell) {
		if value := m.verify(t, c, s); outcomeOf(c.first) == undecided && value != jsonText(c.valueBefore()) {
			committedUndecided.Add(1)
		}
		if c.promise.referenced {
			m.admin(t, "DELETE", "/document/"+c.collection+"children/"+c.write.key, nil)
		}
	})
	t.Logf("%d cells, %d with a stale copy, %d committed without their durability", len(m.cells), stale.Load(), committedUndecided.Load())
	// A region has so few cells that a busy machine can let all their copies catch up.
	if s.remote && stale.Load() == 0 && (s.cut || m.region == "") || s.cut && s.durability != "local" && committedUndecided.Load() == 0 {
		t.Error("no cell had the stale copy or the unconfirmed commit that this round is meant to test")
	}
}

// resolve turns a value of a scenario into the one that is stored: a uniqueValue becomes a number that is unique to the cell
// and round, and a key gets the region prefix.
func (c *matrixCell) resolve(value any) any {
	if n, ok := value.(uniqueValue); ok {
		return (c.number*100+c.round)*10 + int(n)
	}
	if key, ok := value.(string); ok {
		return c.keyPrefix + key
	}
	return value
}

func (c *matrixCell) documentOf(key string, value any) object {
	document := object{"_key": key}
	if value != nil {
		document["value"] = c.resolve(value)
	}
	if c.path.model == "edge" {
		document["_from"], document["_to"] = "vertices/"+c.keyPrefix+"a", "vertices/"+c.keyPrefix+"a"
	}
	return document
}

// store writes a value at fra, and returns the revision.
func (m *writeMatrix) store(t *testing.T, c *matrixCell, key string, value any) string {
	var written []struct {
		Revision string `json:"_rev"`
	}
	method, path := "POST", "/document/"+c.collection+"?overwrite=true"
	if c.path.model == "kv" {
		method, path = "PUT", "/kv/"+c.collection+"/value"
	}
	if m.admin(t, method, path, []object{c.documentOf(key, value)}).decode(&written); len(written) == 0 {
		return ""
	}
	return written[0].Revision
}

// commitRival commits the scenario's competing write at fra.
func (m *writeMatrix) commitRival(t *testing.T, c *matrixCell) {
	switch r := c.scenario.rival; {
	case r == nil:
	case r.target == "child":
		m.admin(t, "POST", "/document/"+c.collection+"children", object{"_key": c.write.key, "value": c.write.key})
	case r.value == nil:
		m.admin(t, "DELETE", "/document/"+c.collection+"/"+c.write.key, nil)
	default:
		if revision := m.store(t, c, c.write.key+r.target, r.value); c.path.conditional {
			c.write.revision = revision
		}
	}
}

// valueBefore is the value of the document if the write has no effect.
func (c *matrixCell) valueBefore() any {
	if r := c.scenario.rival; r != nil && r.target == "" { // an empty target means that the competing write is to the same document
		return c.resolve(r.value)
	}
	return c.resolve(c.scenario.seed)
}

// valueAt returns the value in the copy of a location as JSON, null without a document.
func (c *matrixCell) valueAt(location restClient) string {
	r := location.with("Selvedge-Consistency", "eventual", "Selvedge-Deadline", "1m").send("GET", "/document/"+c.collection+"/"+c.write.key, nil)
	var document struct{ Value any }
	if r.decode(&document); !r.ok() && outcomeOf(r) != missing || r.ok() && document.Value == nil {
		return r.String()
	}
	return jsonText(document.Value)
}

func (m *writeMatrix) locations(s situation) (writer, other restClient) {
	if s.remote {
		return m.syd, m.fra
	}
	return m.fra, m.syd
}

// write sends the write of a cell twice.
func (m *writeMatrix) write(t *testing.T, c *matrixCell, s situation) {
	writer, other := m.locations(s)
	writer = writer.with("Selvedge-Durability", s.durability)
	if c.path.idempotent {
		writer = writer.with("Idempotency-Key", c.write.key)
	}
	// Without a deadline, a location that is cut off refuses at once.
	if !s.cut {
		writer = writer.with("Selvedge-Deadline", "1m")
	} else if s.durability != "local" {
		writer = writer.with("Selvedge-Deadline", "200ms")
	}
	c.first = c.path.send(writer, &c.write)
	if c.first.ok() && s.durability != "local" && c.path.worker == "" {
		if value := c.valueAt(other); !c.allows(s, accepted, value) {
			t.Errorf("%s: acknowledged with durability %s, but the other location has %s", c, s.durability, value)
		}
	}
	c.repeat = c.path.send(writer, &c.write)
}

// awaitWorker waits until the function or pipeline has handled the message of a cell, and records its result as the cell's replies.
func (m *writeMatrix) awaitWorker(t *testing.T, c *matrixCell, s situation) {
	if c.path.worker == "" {
		return
	}
	if s.cut && s.durability != "local" && (c.first.ok() || c.repeat.ok()) {
		t.Errorf("%s: published with durability %s during a cut: %s, then %s", c, s.durability, c.first, c.repeat)
	}
	writer, _ := m.locations(s)
	if r := c.path.send(writer.with("Idempotency-Key", c.write.key, "Selvedge-Deadline", "1m"), &c.write); !r.ok() {
		t.Errorf("%s: publishing: %s", c, r)
	}
	if !eventually(func() bool { c.first = writer.send("GET", "/document/results/"+c.write.key, nil); return c.first.ok() }) {
		c.first = restReply{body: "the worker did not handle the message"}
	}
	if c.first = caughtBy(c.first); c.path.worker == "pipeline" {
		if faults := writer.inRegion(m.region).send("GET", "/streams/"+c.stream()+"-faults/messages?after=earliest", nil); strings.Contains(faults.body, c.write.key) {
			c.first = failedReply(1210, faults.body)
		}
	}
	c.repeat = c.first
}

// awaitCommit waits for the end of an interactive commit, which goes on after its deadline.
func (m *writeMatrix) awaitCommit(t *testing.T, c *matrixCell, s situation) {
	if c.write.transaction == "" || c.first.ok() {
		return
	}
	writer, _ := m.locations(s)
	if !eventually(func() bool {
		return outcomeOf(writer.send("PUT", "/transaction/"+c.write.transaction, nil)) != undecided
	}) {
		t.Errorf("%s: the commit does not end after the cut", c)
	}
}

// checkNoOpenTransactions fails if a transaction that has ended still counts against the tenant's limit.
func (m *writeMatrix) checkNoOpenTransactions(t *testing.T, s situation) {
	writer, _ := m.locations(s)
	if r := writer.inRegion(m.region).with("Selvedge-Deadline", "1m").send("GET", "/transaction", nil); !r.ok() || strings.Contains(r.body, `"running"`) {
		t.Errorf("transactions are left open: %s", r)
	}
}

// allowedResults lists the correct results for the first write of a cell. A scenario has "informed" results for a location that
// has applied the competing write, and "uninformed" ones for a location that decides without having seen it. The outcome
// undecided means that the deadline passed, and that the write may have committed.
func (c *matrixCell) allowedResults(s situation) (results []writeResult) {
	waitsForHeal := c.path.worker != "" // a function or pipeline waits until the network heals
	switch {
	case !s.remote && !(s.cut && !waitsForHeal && c.scenario.needsAllLocations):
		results = slices.Clone(c.scenario.informed)
	case !s.cut || waitsForHeal:
		results = slices.Concat(c.scenario.informed, c.scenario.uninformed)
	case len(c.scenario.uninformed) > 0:
		results = slices.Clone(c.scenario.uninformed)
	default:
		results = onlyResult(unreachable, c.valueBefore())
	}
	for i := range results {
		if c.path.ignoresMissing && results[i].outcome == missing {
			results[i].outcome = accepted
		}
	}
	if s.cut && s.durability != "local" && !waitsForHeal {
		for i := range results {
			if results[i].outcome == accepted {
				results[i].outcome = undecided
			}
		}
		results = append(results, writeResult{undecided, c.valueBefore()})
		if c.write.transaction != "" { // the commit may have outlasted the cut
			results = append(results, writeResult{undecided, c.scenario.informed[0].value})
		}
	}
	return results
}

func (c *matrixCell) allows(s situation, o outcome, value string) bool {
	return slices.ContainsFunc(c.allowedResults(s), func(r writeResult) bool { return r.outcome == o && jsonText(c.resolve(r.value)) == value })
}

// verify compares the answers and the converged value of a cell with its scenario, and returns the value.
func (m *writeMatrix) verify(t *testing.T, c *matrixCell, s situation) string {
	first, repeat, value := outcomeOf(c.first), outcomeOf(c.repeat), c.valueAt(m.fra)
	if there := c.valueAt(m.syd); there != value {
		t.Errorf("%s: fra has %s, syd has %s", c, value, there)
	}
	if !c.allows(s, first, value) {
		t.Errorf("%s: %s with the value %s, want one of %v: %s", c, first, value, c.allowedResults(s), c.first)
	}
	// A write that runs a second time can fail because of the effect of its first run.
	conflictsWithFirst := (first == accepted || first == undecided) && !c.path.idempotent && c.write.transaction == "" &&
		(repeat == violation || repeat == missing || c.path.conditional && c.repeat.status == 412)
	// A commit can fail between its deadline and its repeat.
	failedLate := first == undecided && repeat == aborted && value == jsonText(c.valueBefore())
	if repeat != first && !conflictsWithFirst && !failedLate && (first == accepted && c.path.idempotent || !c.allows(s, repeat, value)) {
		t.Errorf("%s: %s, but %s when repeated: %s", c, first, repeat, c.repeat)
	}
	return value
}
