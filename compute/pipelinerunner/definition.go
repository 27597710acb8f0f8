package pipelinerunner

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline is a stream processing job, written in SQL. It reads input streams, and writes to streams, collections or sinks such as
// HTTP endpoints. Rows for sinks wait in a stream of their own, the outbox. A pipeline normally keeps its progress in a durable
// subscription to one input. Deploying a new program under the same name must not lose that progress or the waiting rows, so the stored
// definition also carries facts about earlier deployments.

// Collection holds the definitions of a fabric's pipelines:
//
//	NAME  {"text": PROGRAM, "user": USER, "deployed": MS, "stopped": true, "stream": STREAM, "id": ID, "starts": STARTS, "locations": "NAME,NAME",
//	      "earlier": [PROGRAM, ...], "sends": "HOST,query/NAME", "states": "named", "unnamed": FINGERPRINT, "created": "MS", "outbox": "MS",
//	      "placed": STREAM, "placedSince": "MS", "shards": "hidden" or "gathered", "gatherer": REGION, "kinds": "c8globals.NAME,c8locals.NAME",
//	      "traced": "MS", "joinsKnown": "MS MS", "incarnation": N}
//
// NAME is Definition.Key, and the collection also has the entries of package catalog. Empty members are omitted. Definition explains each of them,
// and merge.go adds those that resolve concurrent changes.
const Collection = reserved.Pipelines

// SubscriptionPrefix precedes the name of a pipeline in the names of its subscriptions.
const SubscriptionPrefix = fabric.PipelineSubscriptionPrefix

// namedStates is the value of the JSON field "states" unless Definition.legacyStates is set. Stored operator state carries a
// fingerprint, a hash of the program that wrote it. A "named" fingerprint identifies the queries, while a legacy one covers
// only the layout of the state.
const namedStates = "named"

// Definition is a pipeline as it is stored: its program (Text) and the settings of its deployment. Definitions are comparable, and any
// difference restarts the pipeline.
type Definition struct {
	Name, Text, User string
	DeployedAt       int64  // Unix milliseconds
	Stopped          bool   // the pipeline is paused, and its input accumulates
	Locations        string // the comma-separated locations that may run it; empty for all
	Scope            Scope  // whether it runs in the fabric itself or once in each geo-partition of its input

	incarnation catalog.Incarnation // zero if the name was first deployed before feature.Repairs
	collidedAt  int64               // not stored: the Unix millisecond since which concurrent deployments collide (see collisions.go), or 0

	stream              string // the stream of the subscription, when that is not the first input
	id                  string // differs each time that the pipeline is created; empty when needsID is false
	starts              string // the start positions in the inputs without a subscription: fabric.JoinInputPositions in base64
	createdAt           string // when the name was first deployed, in Unix milliseconds; empty if an older release deployed it
	earlierProgramsJSON string // a JSON array of the previously deployed programs, newest first
	outboxSince         string // where the outbox's subscription is to start, in Unix milliseconds; empty if the outbox is new or already subscribed
	formerSinks         string // the comma-separated sinks that only earlier programs have, and whose rows may still be in the outbox
	streamKinds         string // the comma-separated prefixed names of the streams that the program uses by their plain names (see streamkinds.go)
	tracedFor           string // equals Scope.firstDeployedAt if the state records all subjects (see olderstate.go)
	joinsKnown          string // a scope.TraceMark if no older version has joined a shard for it (see olderjoins.go)

	legacyStates      bool   // an older release deployed the pipeline, so its states use flow.Plan.WithLegacyFingerprint
	legacyFingerprint string // the fingerprint of the last program that such a release deployed
}

// Compile parses and plans a program.
func Compile(text string) (*flow.Plan, error) {
	program, err := pipeline.Read(text)
	if err != nil {
		return nil, err
	}
	return flow.Compile(program)
}

// SubscribedStream returns the one stream that the pipeline subscribes to. It returns "" for the placement "everywhere", under
// which each location runs the pipeline independently.
func (d *Definition) SubscribedStream(plan *flow.Plan) string {
	switch {
	case plan.Program.Placement == pipeline.Everywhere:
		return ""
	case d.stream != "":
		return d.stream
	case len(plan.Inputs) == 0:
		// A pipeline without inputs still needs a subscription for the state of its timers. Every pipeline has a dead-letter stream.
		return d.Name + FaultsSuffix
	}
	return plan.Inputs[0].Target
}

// optionalStrings maps the names of the optional string members of the document to their fields.
func (d *Definition) optionalStrings() map[string]*string {
	return map[string]*string{"stream": &d.stream, "id": &d.id, "starts": &d.starts, "locations": &d.Locations, "sends": &d.formerSinks, "unnamed": &d.legacyFingerprint,
		"created": &d.createdAt, "outbox": &d.outboxSince, "placed": &d.Scope.input, "placedSince": &d.Scope.firstDeployedAt, "shards": &d.Scope.shards,
		"gatherer": &d.Scope.gatherer, "kinds": &d.streamKinds, "traced": &d.tracedFor, "joinsKnown": &d.joinsKnown}
}

// Document returns the stored form of the definition.
func (d *Definition) Document() value.Value {
	doc := value.Object(value.Member{Name: "text", Value: value.String(d.Text)}, value.Member{Name: "user", Value: value.String(d.User)},
		value.Member{Name: "deployed", Value: value.Int(d.DeployedAt)})
	if d.Stopped {
		doc = doc.With("stopped", value.Bool(true))
	}
	if d.incarnation > 0 {
		doc = doc.With("incarnation", value.Int(int64(d.incarnation)))
	}
	if !d.legacyStates {
		doc = doc.With("states", value.String(namedStates))
	}
	for name, text := range d.optionalStrings() {
		if *text != "" {
			doc = doc.With(name, value.String(*text))
		}
	}
	if len(d.earlierPrograms()) > 0 {
		doc = doc.With("earlier", value.Lazy([]byte(d.earlierProgramsJSON)))
	}
	return doc
}

// decodeFields is the inverse of Document.
func decodeFields(name string, doc value.Value) Definition {
	text := func(member string) string {
		v, _ := doc.Get(member)
		return v.Clone().Str()
	}
	deployed, _ := doc.Get("deployed")
	stopped, _ := doc.Get("stopped")
	d := Definition{Name: name, Text: text("text"), User: text("user"), Stopped: stopped.Bool(), legacyStates: text("states") != namedStates}
	d.DeployedAt, _ = deployed.Int64()
	for name, field := range d.optionalStrings() {
		*field = text(name)
	}
	incarnation, _ := doc.Get("incarnation")
	n, _ := incarnation.Int64()
	d.setIncarnation(catalog.Incarnation(n))
	if earlier, found := doc.Get("earlier"); found {
		d.earlierProgramsJSON = earlier.String()
	}
	return d
}

// List returns the definitions of a fabric, sorted by name.
func List(f *fabric.Fabric) ([]Definition, error) {
	if _, exists := f.Collection(Collection); !exists {
		return nil, nil
	}
	v := f.View()
	defer closeView(v)
	return list(v)
}

// ListInherited is like List, but f may also be a region (a geo-partition), which uses the definitions of its parent fabric.
func ListInherited(f *fabric.Fabric) ([]Definition, error) {
	f, err := scope.DefiningFabric(f)
	if err != nil {
		return nil, err
	}
	return List(f)
}

func list(v *fabric.View) (all []Definition, err error) {
	err = eachDefinition(v, func(name string, stored *fabric.Document, entry catalog.Entry, ended bool) bool {
		if d, dropped := decodeDefinition(name, stored, entry); !dropped && !ended {
			all = append(all, d)
		}
		return true
	})
	slices.SortFunc(all, func(a, b Definition) int { return strings.Compare(a.Name, b.Name) })
	return all, err
}

// Find returns the definition with a name, or nil. For a region it reads the parent fabric.
func Find(f *fabric.Fabric, name string) (*Definition, error) {
	f, err := scope.DefiningFabric(f)
	if err != nil {
		return nil, err
	}
	v := f.View()
	defer closeView(v)
	return find(v, name)
}

// FindRevision returns a definition that the fabric itself stores, or nil, and its revision for a conditional write.
func FindRevision(f *fabric.Fabric, name string) (*Definition, string, error) {
	v := f.View()
	defer closeView(v)
	d, err := find(v, name)
	if d == nil {
		return nil, "", err
	}
	stored, _, err := v.Get(Collection, d.Key())
	if err != nil {
		return nil, "", err
	}
	return d, stored.Rev(), nil
}

func find(v *fabric.View, wanted string) (found *Definition, err error) {
	err = eachDefinition(v, func(name string, stored *fabric.Document, entry catalog.Entry, ended bool) bool {
		if name != wanted || ended {
			return true
		}
		if d, dropped := decodeDefinition(name, stored, entry); !dropped {
			found = &d
		}
		return false
	})
	return found, err
}

// splitList splits a comma-separated list.
func splitList(text string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(text, ",")
}

// closeView releases a read snapshot. Closing only frees memory, so its error does not matter.
func closeView(v *fabric.View) { _ = v.Close() }
