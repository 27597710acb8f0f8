package apptest

// outcome is what the caller of a write learns.
type outcome string

const (
	accepted    outcome = "accepted"
	missing     outcome = "missing"     // there is no such document
	violation   outcome = "violation"   // the key is taken, or the write would violate a constraint
	unreachable outcome = "unreachable" // the deciding location is cut off, and nothing was written
	undecided   outcome = "undecided"   // the deadline passed, and the write may be committed
	aborted     outcome = "aborted"     // a commit that went on after its deadline has failed
)

// action is what a scenario does to a document, whichever path carries it.
type action uint8

const (
	createDocument action = iota + 1
	setValue
	removeDocument
)

// matrixPromise is a column of the matrix of TestWriteMatrix: one kind of constraint (promise) with its scenarios. A cell of
// the matrix is one test case, which sends a scenario through one write API, called a path. The test has two locations; the
// deciding one enforces the constraint.
type matrixPromise struct {
	name       string
	declares   string // name of the field in schema.Promises, or "Counter"
	properties object
	// referenced means that another collection refers to this one.
	referenced bool
	// exclusive means that a write affects the whole collection, so cells cannot share one.
	exclusive bool
	scenarios []writeScenario
}

// writeScenario is one write and its circumstances. Documents have the single field value; nil means no document.
type writeScenario struct {
	name string
	seed any // the value that both locations have at first
	// rival is a competing write, committed at the location that enforces the constraint just before the write under test.
	rival  *rivalWrite
	action action
	value  any
	// informed lists the correct results at a location that has applied the rival.
	informed []writeResult
	// uninformed lists the correct results at a location that decides alone and has not seen the rival. It is empty if the
	// constraint requires coordination with the other location.
	uninformed []writeResult
	// needsAllLocations means that even the deciding location must contact the other one, which may have raised the counter.
	needsAllLocations bool
	// rejectsUpsert marks scenarios about the existence of a document, which paths that upsert cannot express.
	rejectsUpsert bool
}

type rivalWrite struct {
	// target is "" for the document of the write, "other" for another one of its collection, "child" for one that refers to it.
	target string
	value  any
}

// writeResult is an outcome, and the value of the document after all locations have converged.
type writeResult struct {
	outcome outcome
	value   any
}

// uniqueValue stands for a value that no other cell uses.
type uniqueValue int

func onlyResult(o outcome, value any) []writeResult { return []writeResult{{o, value}} }

// localScenario returns a scenario that any location can decide without contacting another.
func localScenario(name string, seed any, a action, value any, o outcome, after any) writeScenario {
	return writeScenario{name: name, seed: seed, action: a, value: value, informed: onlyResult(o, after), uninformed: onlyResult(o, after)}
}

var strongScenarios = []writeScenario{
	{name: "equals the stale copy", seed: 1, rival: &rivalWrite{value: 2}, action: setValue, value: 1, informed: onlyResult(accepted, 1)},
	{name: "sets what the rival created", rival: &rivalWrite{value: 2}, action: setValue, value: 3, informed: onlyResult(accepted, 3)},
	{name: "sets what the rival removed", seed: 1, rival: &rivalWrite{}, action: setValue, value: 3, informed: onlyResult(missing, nil), rejectsUpsert: true},
	{name: "creates what the rival removed", seed: 1, rival: &rivalWrite{}, action: createDocument, value: 1, informed: onlyResult(accepted, 1)},
	{name: "creates what the rival created", rival: &rivalWrite{value: 2}, action: createDocument, value: 3, informed: onlyResult(violation, 2), rejectsUpsert: true},
	{name: "removes what the rival created", rival: &rivalWrite{value: 2}, action: removeDocument, informed: onlyResult(accepted, nil)},
	{name: "removes what the rival removed", seed: 1, rival: &rivalWrite{}, action: removeDocument, informed: onlyResult(missing, nil)},
}

var uniqueScenarios = []writeScenario{
	{name: "creates a free value", action: createDocument, value: uniqueValue(1), informed: onlyResult(accepted, uniqueValue(1))},
	{name: "creates the rival's value", rival: &rivalWrite{"other", uniqueValue(1)}, action: createDocument, value: uniqueValue(1), informed: onlyResult(violation, nil)},
	{name: "sets the rival's value", seed: uniqueValue(2), rival: &rivalWrite{"other", uniqueValue(1)}, action: setValue, value: uniqueValue(1),
		informed: onlyResult(violation, uniqueValue(2))},
	localScenario("removes", uniqueValue(1), removeDocument, nil, accepted, nil),
}

var matrixPromises = []matrixPromise{
	{name: "none", properties: object{}, scenarios: []writeScenario{
		localScenario("creates", nil, createDocument, 1, accepted, 1),
		localScenario("sets", 1, setValue, 2, accepted, 2),
		localScenario("removes", 1, removeDocument, nil, accepted, nil),
	}},
	{name: "strong", declares: "Home", properties: object{"strong": true}, scenarios: strongScenarios},
	{name: "onehome", declares: "Home", properties: object{"strong": object{"home": "collection"}}, exclusive: true,
		scenarios: []writeScenario{strongScenarios[0], strongScenarios[3], strongScenarios[5]}},
	{name: "unique", declares: "Unique", properties: object{"invariants": object{"unique": [][]string{{"value"}}}}, scenarios: uniqueScenarios},
	{name: "across", declares: "AcrossRegions", properties: object{"invariants": object{"unique": [][]string{{"value"}}, "acrossRegions": true}}, scenarios: uniqueScenarios},
	{name: "bounded", declares: "Counter", properties: object{"crdt": object{"value": object{"type": "counter", "min": 0}}}, scenarios: []writeScenario{
		{name: "creates below the bound", action: createDocument, value: -1, informed: onlyResult(violation, nil), needsAllLocations: true},
		{name: "goes below the bound", seed: 2, action: setValue, value: -1, informed: onlyResult(violation, 2), needsAllLocations: true},
		{name: "takes all", seed: 2, action: setValue, value: 0, informed: onlyResult(accepted, 0)},
		// The location either sees that nothing is left, or that the counter has the wanted value already.
		{name: "takes what the rival took", seed: 1, rival: &rivalWrite{value: 0}, action: setValue, value: 0, informed: []writeResult{{accepted, 0}, {violation, 0}}},
		localScenario("removes", 2, removeDocument, nil, accepted, nil),
	}},
	{name: "check", declares: "Check", properties: object{"invariants": object{"check": []string{"value < 10"}}}, scenarios: []writeScenario{
		localScenario("creates against it", nil, createDocument, 10, violation, nil),
		localScenario("sets against it", 1, setValue, 10, violation, 1),
		localScenario("sets within it", 1, setValue, 9, accepted, 9),
		localScenario("removes", 1, removeDocument, nil, accepted, nil),
	}},
	{name: "child", declares: "Reference", properties: object{"invariants": object{"reference": object{"value": "vertices"}}}, scenarios: []writeScenario{
		localScenario("refers to a document", nil, createDocument, "a", accepted, "a"),
		localScenario("refers to nothing", nil, createDocument, "nobody", violation, nil),
		localScenario("is pointed at nothing", "a", setValue, "nobody", violation, "a"),
		localScenario("removes", "a", removeDocument, nil, accepted, nil),
	}},
	{name: "parent", declares: "Reference", properties: object{}, referenced: true, scenarios: []writeScenario{
		{name: "removes what the rival refers to", seed: 1, rival: &rivalWrite{target: "child"}, action: removeDocument,
			informed: onlyResult(violation, 1), uninformed: onlyResult(accepted, 1)},
	}},
	{name: "increasing", declares: "Increasing", properties: object{"invariants": object{"increasing": []string{"value"}}}, scenarios: []writeScenario{
		localScenario("creates", nil, createDocument, 5, accepted, 5),
		localScenario("lowers", 5, setValue, 4, violation, 5),
		{name: "bids below the rival", seed: 5, rival: &rivalWrite{value: 9}, action: setValue, value: 7, informed: onlyResult(violation, 9), uninformed: onlyResult(accepted, 9)},
		localScenario("removes", 5, removeDocument, nil, accepted, nil),
	}},
}
