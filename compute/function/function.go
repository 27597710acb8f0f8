// Package function stores serverless functions: JavaScript, TypeScript or WebAssembly that a user deploys under a name, and that the
// database runs on a request, on a stream message or on a schedule. They are stored as documents, and so replicate like other data.
//
// # Guarantees
//
//   - A deployment is one transaction, and reaches the other locations of the fabric as such: wherever a function is visible, so is its code.
//   - A version is immutable: its id is a hash of all that is deployed. If a function is deployed at two locations at the
//     same moment, all locations end up with one of the two versions, never a mixture.
//   - A function keeps its last 10 versions. A rollback copies no code.
//   - Concurrent first deployments are one function, with the timers and subscriptions of all.
//   - A drop wins over a concurrent deployment or rollback, but spares every first deployment that its location had not seen.
//   - A geo-partition (region) is a child fabric without functions or secrets of its own: reads there return those of its parent.
//
// # Storage layout
//
// Two system collections hold the documents below. A third collection holds the results of calls, which package api/functions
// reads and writes. NAME is the catalog.Incarnation.Key of the name, except in the entry and in a secret:
//
//	_functions/:NAME             the entry of package catalog
//	_functions/NAME              {use: "VERSION SINCE CREATED ACTIVATED", streams}
//	                             the head: the active version with its Function.Since and Created. They share one field,
//	                             because concurrent writes merge field by field and could otherwise mix them
//	_functions/NAME:VERSION      {deployed, user, ...}      the settings, which calls need
//	_functioncode/NAME:VERSION   {source, written, map}     Code, needed only to load the function; the last two for TypeScript
//	_functioncode/NAME:VERSION:map {map}                    the source map (v3) of code that was bundled from several files
//	_functioncode/:NAME          {value, changed, user}     a secret
//	_functioncode/@action        {}                         see HadActionWithHosts
//
// modulestore.go describes the documents of shared modules.
package function

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/value"
)

// The collections of functions.
const (
	Collection     = reserved.Functions
	codeCollection = reserved.FunctionCode
	Replies        = reserved.FunctionReplies // stores the results of calls that may be repeated; they expire
)

// Limits of functions.
const (
	MaxSourceBytes = 1 << 20
	MaxBundleBytes = 3 << 20 // of bundled code, and of its source map
	MaxVersions    = 10      // versions kept per function
	MaxFunctions   = 1000
)

// Function is a version of a function.
type Function struct {
	Name     string
	Version  string
	Deployed int64    // Unix milliseconds
	User     string   // the user that deployed it
	Roles    []string // the roles it runs with; nil grants the whole fabric
	Stream   string   // the stream that triggers it, if any
	Attempts int      // attempts per message
	Schedule string   // when to trigger it by a message to Stream, in the syntax of package schedule; may be empty
	Hosts    []string // hosts it may send requests to
	Secrets  []string // secrets it may read
	Public   bool     // it answers requests without credentials
	Language string   // TypeScript, WebAssembly, or empty for JavaScript

	Strict      bool     // unsupported locale options and unhandled rejections fail the call
	Action      bool     // a call is not one transaction: it runs its own, and may wait for HTTP responses between them
	RunAsCaller bool     // it has the rights of its caller
	Tickets     []string // roles for which it may issue short-lived access tokens
	Limits      Limits   // apply to requests without credentials
	MapDigest   string   // the hash of Code.SourceMap; empty unless the code is bundled

	ScheduleIn string // Once, InRegions, or empty to let each run decide

	Modules []string // the digests of its shared modules, in the order in which they run

	// Since is the time from which the function handles the stream's messages, in Unix
	// milliseconds. A new version with the same stream keeps it. Created is when the name was
	// first deployed. Both are set only on the active version.
	Since, Created int64
	// Incarnation is that of the name, and Attachment that of the subscription of Stream; see Tag and StreamTag. They are zero if
	// they date from before feature.Repairs. Only the active version has Attachment.
	Incarnation, Attachment catalog.Incarnation `json:",omitempty"`
	// ConcurrentTags has the Tag of each other live incarnation. Their first deployments were concurrent, and their timers call this one.
	ConcurrentTags []string `json:",omitempty"`
	// contested says that Since is the earliest of several concurrent deployments, so that an existing subscription may start too late.
	contested bool
	entry     catalog.Entry // of the name
	// globalStream says that Stream meant a global stream where the function was attached to it. It is set only on the active version.
	globalStream bool
	localStream  bool // likewise for a local stream
	// TracedMs is 0, or the time from which all that is queued under the function's name has its data subjects (see tracedField).
	TracedMs int64
	// SwitchedAt is the last switch of the application before Find returned this version.
	SwitchedAt int64
}

// The values of Function.Language.
const (
	TypeScript  = "ts"
	WebAssembly = "wasm"
)

// Code is the code of one version.
type Code struct {
	Source   string // JavaScript, or a WebAssembly module as packed by package program
	Original string // the original in Function.Language; empty for JavaScript
	Map      string // the source map from Source to Original, in the form of package typescript

	SourceMap string // the complete source map of a bundle, from Source to the files of its author

	// Modules returns those of Function.Modules, and is nil if there are none. They are large, and most readers do not need them.
	Modules func() ([]*Module, error) `json:"-"`
	inlined []*Module                 // those that Inline has put into Source
}

// Text returns the code as its author wrote it.
func (c *Code) Text() string { return cmp.Or(c.Original, c.Source) }

func (c *Code) document() value.Value {
	out := []value.Member{{Name: "source", Value: value.String(c.Source)}}
	if c.Original != "" {
		out = append(out, value.Member{Name: "written", Value: value.String(c.Original)}, value.Member{Name: "map", Value: value.String(c.Map)})
	}
	return value.Object(out...)
}

// Errors.
var (
	ErrNotFound         = errors.New("function not found")
	ErrVersionNotFound  = errors.New("version not found")
	ErrNoEarlierVersion = errors.New("there is no earlier version")
	ErrTooManyFunctions = fmt.Errorf("a fabric has at most %d functions", MaxFunctions)
)

// VersionID returns the version id, a hash of the code and the settings.
func (f *Function) VersionID(source string) string {
	h := sha256.New()
	for _, part := range append([]string{source, f.User, f.Stream, f.Schedule, fmt.Sprint(f.Attempts, f.Roles == nil)}, f.Roles...) {
		fmt.Fprintf(h, "%d:%s", len(part), part)
	}
	for _, host := range f.Hosts {
		fmt.Fprintf(h, "/%d:%s", len(host), host)
	}
	if f.Language != "" {
		fmt.Fprintf(h, "in %s", f.Language)
	}
	for _, secret := range f.Secrets {
		fmt.Fprintf(h, "?%d:%s", len(secret), secret)
	}
	if f.Public {
		fmt.Fprint(h, "public")
	}
	if options := f.options(); len(options) > 0 { // versions without them keep their ids
		h.Write(value.AppendJSON(nil, value.Object(options...)))
	}
	return hex.EncodeToString(h.Sum(nil)[:6])
}

// Key identifies the code and settings of this version.
func (f *Function) Key() string { return f.Name + ":" + f.Version }

// storedKey returns the document key of this version.
func (f *Function) storedKey() string { return f.Incarnation.Key(f.Name) + ":" + f.Version }

// FaultFields returns the JSON fields that identify the function in the dead-letter record of a failed message.
func (f *Function) FaultFields() []value.Member {
	return []value.Member{{Name: "function", Value: value.String(f.Name)}, {Name: "version", Value: value.String(f.Version)}}
}

func stringArray(list []string) value.Value {
	out := make([]value.Value, len(list))
	for i, text := range list {
		out[i] = value.String(text)
	}
	return value.Array(out...)
}

func (f *Function) document() value.Value {
	out := []value.Member{{Name: "deployed", Value: value.Int(f.Deployed)}, {Name: "user", Value: value.String(f.User)}}
	if f.Roles != nil {
		out = append(out, value.Member{Name: "roles", Value: stringArray(f.Roles)})
	}
	if len(f.Hosts) > 0 {
		out = append(out, value.Member{Name: "hosts", Value: stringArray(f.Hosts)})
	}
	if len(f.Secrets) > 0 {
		out = append(out, value.Member{Name: "secrets", Value: stringArray(f.Secrets)})
	}
	if f.Public {
		out = append(out, value.Member{Name: "public", Value: value.Bool(true)})
	}
	if f.Stream != "" {
		out = append(out, value.Member{Name: "stream", Value: value.String(f.Stream)}, value.Member{Name: "attempts", Value: value.Int(int64(f.Attempts))})
	}
	if f.Schedule != "" {
		out = append(out, value.Member{Name: "schedule", Value: value.String(f.Schedule)})
	}
	if f.Language != "" {
		out = append(out, value.Member{Name: "language", Value: value.String(f.Language)})
	}
	return value.Object(append(out, f.options()...)...)
}

func decode(key string, doc value.Value) Function {
	field := func(name string) value.Value {
		v, _ := doc.Get(name)
		return v
	}
	f := Function{User: field("user").Str(), Stream: field("stream").Str(), Schedule: field("schedule").Str(),
		Language: field("language").Str(), Public: field("public").Bool()}
	f.Name, f.Version, _ = strings.Cut(key, ":")
	f.Name, f.Incarnation = catalog.SplitKey(f.Name)
	f.Deployed, _ = field("deployed").Int64()
	attempts, _ := field("attempts").Int64()
	f.Attempts = int(attempts)
	if roles, found := doc.Get("roles"); found {
		f.Roles = []string{}
		for _, r := range roles.Items() {
			f.Roles = append(f.Roles, r.Str())
		}
	}
	for _, host := range field("hosts").Items() {
		f.Hosts = append(f.Hosts, host.Str())
	}
	for _, secret := range field("secrets").Items() {
		f.Secrets = append(f.Secrets, secret.Str())
	}
	f.decodeOptions(doc)
	return f
}

func singleField(name string, v value.Value) value.Value {
	return value.Object(value.Member{Name: name, Value: v})
}

// Deploy stores a version, whose id comes from VersionID, and activates it. It prunes the oldest versions beyond MaxVersions.
// Like RollBack and Drop, it returns a version vector that covers the commit.
func Deploy(ctx context.Context, fab *fabric.Fabric, f *Function, code *Code) (clock.Vector, error) {
	if err := scope.EnsureDefinitions(ctx, fab, Collection); err != nil {
		return nil, err
	}
	for _, name := range []string{codeCollection, Replies} {
		if err := reserved.Ensure(ctx, fab, name); err != nil {
			return nil, err
		}
	}
	if err := checkCount(ctx, fab, f.Name); err != nil {
		return nil, err
	}
	active, previous, err := findActive(ctx, fab, f.Name)
	isNew := errors.Is(err, ErrNotFound)
	if err != nil && !isNew && !errors.Is(err, ErrVersionNotFound) {
		return nil, err
	}
	var t fabric.Transaction
	self, _ := fab.Membership()
	if f.Incarnation = active.target(uint32(self)); isNew && usesCatalog(fab, active.entry) {
		var patch value.Value
		f.Incarnation, patch = active.entry.CreateAt(uint32(self), f.Deployed)
		t.Writes = append(t.Writes, entryWrite(f.Name, patch.With(firstVersionField, value.String(f.Version))))
	}
	existing, err := versionsOf(fab, f.Name, f.Incarnation)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	if len(existing) > 0 { // the last deployment must sort newest even if the clock went back
		f.Deployed = max(f.Deployed, existing[0].Deployed+1)
	}
	t.Writes = append(t.Writes,
		fabric.NewWrite(fabric.Upsert, codeCollection, f.storedKey(), code.document()),
		fabric.NewWrite(fabric.Upsert, Collection, f.storedKey(), f.document()),
		fabric.NewWrite(fabric.Upsert, Collection, f.Incarnation.Key(f.Name), active.replace(ctx, fab, f.Deployed, f, &previous)))
	if f.MapDigest != "" {
		t.Writes = append(t.Writes, fabric.NewWrite(fabric.Upsert, codeCollection, f.mapKey(), singleField("map", value.String(code.SourceMap))))
	}
	if slices.ContainsFunc(existing, func(old Function) bool { return old.Version == f.Version }) {
		t.Writes = append(t.Writes, keepVersion(f, f.Deployed)...)
	}
	if err := noteActions(ctx, fab, &t, append([]Function{*f}, existing...)); err != nil {
		return nil, err
	}
	existing = slices.DeleteFunc(existing, func(old Function) bool { return old.Version == f.Version })
	for _, old := range existing[min(len(existing), MaxVersions-1):] {
		t.Writes = append(t.Writes, versionRemovals(&old)...)
	}
	if err := code.storeModules(ctx, fab, f.Deployed); err != nil {
		return nil, err
	}
	receipt, err := changeset.Write(ctx, fab, t)
	return receipt.Vector, err
}

func versionRemovals(f *Function) []fabric.Write {
	writes := []fabric.Write{fabric.NewWrite(fabric.Remove, codeCollection, f.storedKey(), value.Null()), fabric.NewWrite(fabric.Remove, Collection, f.storedKey(), value.Null())}
	if f.MapDigest != "" {
		writes = append(writes, fabric.NewWrite(fabric.Remove, codeCollection, f.mapKey(), value.Null()))
	}
	return writes
}

// read returns a document. A missing collection counts as a missing document.
func read(ctx context.Context, fab *fabric.Fabric, collection, key string) (value.Value, bool, error) {
	doc, found, err := readStored(ctx, fab, collection, key)
	if !found {
		return value.Null(), false, err
	}
	content, err := doc.Value()
	return content, err == nil, err
}

// readStored is read without parsing.
func readStored(ctx context.Context, fab *fabric.Fabric, collection, key string) (_ fabric.Document, _ bool, err error) {
	// A geo-partition reads functions and secrets from its parent fabric, but has its own Schedules, for its timers.
	if collection != Schedules {
		if fab, err = scope.DefiningFabric(fab); err != nil {
			return fabric.Document{}, false, err
		}
	}
	doc, found, err := fab.Get(ctx, collection, key)
	if err != nil && fabric.CodeOf(err) == fabric.CollectionNotFound { // CodeOf allocates, and each call of a function comes here
		return doc, false, nil
	}
	return doc, found && err == nil, err
}

// Code returns the code of a version.
func (f *Function) Code(ctx context.Context, fab *fabric.Fabric) (c Code, err error) {
	doc, found, err := read(ctx, fab, codeCollection, f.storedKey())
	if err != nil || !found {
		return c, cmp.Or(err, ErrVersionNotFound)
	}
	for name, target := range map[string]*string{"source": &c.Source, "written": &c.Original, "map": &c.Map} {
		text, _ := doc.Get(name)
		*target = text.Str()
	}
	if f.MapDigest != "" {
		doc, _, err = read(ctx, fab, codeCollection, f.mapKey())
		text, _ := doc.Get("map")
		c.SourceMap = text.Str()
	}
	if len(f.Modules) > 0 {
		c.Modules = func() ([]*Module, error) { return ReadModules(ctx, fab, f.Modules...) }
	}
	return c, err
}

// scan visits the documents of a collection of this package in the order of their keys.
func scan(fab *fabric.Fabric, collection, after string, visit func(key string, doc value.Value) bool) error {
	fab, err := scope.DefiningFabric(fab)
	if err != nil {
		return err
	}
	if _, ok := fab.Collection(collection); !ok {
		return nil
	}
	v := fab.View()
	defer func() { _ = v.Close() }()
	var decodeErr error
	err = v.Each(collection, after, false, func(d fabric.Document) bool {
		content, err := d.Value()
		if decodeErr = err; err != nil {
			return false
		}
		return visit(d.Key, content)
	})
	return errors.Join(err, decodeErr)
}

// checkCount fails if a function would be one too many. It lists the functions only near the limit.
func checkCount(ctx context.Context, fab *fabric.Fabric, name string) error {
	if _, err := Find(ctx, fab, name); err == nil {
		return nil
	}
	v := fab.View()
	defer func() { _ = v.Close() }()
	if documents, err := v.Count(Collection); err == nil && documents < 2*MaxFunctions { // each has a head and a version
		return nil
	}
	all, err := All(fab)
	if err == nil && len(all) >= MaxFunctions {
		return ErrTooManyFunctions
	}
	return err
}

// History lists the versions of a function, the newest first.
func History(fab *fabric.Fabric, name string) ([]Function, error) {
	entry, err := findEntry(context.Background(), fab, name)
	if err != nil {
		return nil, err
	}
	all, err := versionsOf(fab, name, withVersions(entry)...)
	listed := map[string]bool{} // concurrent first deployments can be equal
	return slices.DeleteFunc(all, func(f Function) bool {
		repeated := listed[f.Version]
		listed[f.Version] = true
		return repeated
	}), err
}

// versionsOf lists the versions of some incarnations, the newest first.
func versionsOf(fab *fabric.Fabric, name string, incarnations ...catalog.Incarnation) (out []Function, err error) {
	for _, n := range incarnations {
		prefix := n.Key(name) + ":"
		err = errors.Join(err, scan(fab, Collection, prefix, func(key string, doc value.Value) bool {
			if !strings.HasPrefix(key, prefix) {
				return false
			}
			out = append(out, decode(strings.Clone(key), doc.Clone()))
			return true
		}))
	}
	if err == nil && len(out) == 0 {
		err = ErrNotFound
	}
	slices.SortStableFunc(out, func(a, b Function) int { return int(b.Deployed - a.Deployed) })
	return out, err
}

// RollBack rolls back to a version, or to the previous one if version is empty.
func RollBack(ctx context.Context, fab *fabric.Fabric, name, version string, now int64) (Function, clock.Vector, error) {
	active, previous, next, err := rollBackTarget(ctx, fab, name, version)
	if err != nil {
		return previous, nil, err
	}
	modules, err := keepModules(ctx, fab, next, now)
	if err != nil {
		return previous, nil, err
	}
	head := fabric.NewWrite(fabric.Replace, Collection, next.Incarnation.Key(name), active.replace(ctx, fab, now, next, &previous))
	receipt, err := fab.Commit(ctx, fabric.Transaction{Writes: append(slices.Concat(modules, keepVersion(next, now)), head)})
	if fabric.CodeOf(err) == fabric.NotFound {
		err = ErrNotFound // another caller has just dropped it
	}
	return *next, receipt.Vector, err
}

// RollBackTarget returns the version in use, and the one that RollBack would activate.
func RollBackTarget(ctx context.Context, fab *fabric.Fabric, name, version string) (Function, *Function, error) {
	_, previous, next, err := rollBackTarget(ctx, fab, name, version)
	return previous, next, err
}

func rollBackTarget(ctx context.Context, fab *fabric.Fabric, name, version string) (active activeVersion, previous Function, next *Function, err error) {
	active, previous, err = findActive(ctx, fab, name)
	// The head can name a missing version, if an older release rolled back to it while another pruned it.
	if err != nil && !errors.Is(err, ErrVersionNotFound) {
		return active, previous, nil, err
	}
	all, err := History(fab, name)
	if err != nil {
		return active, previous, nil, err
	}
	at := slices.IndexFunc(all, func(f Function) bool { return f.Version == version })
	if version == "" {
		at = 1 + slices.IndexFunc(all, func(f Function) bool { return f.Version == previous.Version })
	}
	if version == "" && at == len(all) {
		return active, previous, nil, ErrNoEarlierVersion
	}
	if at < 0 || at >= len(all) {
		return active, previous, nil, ErrVersionNotFound
	}
	return active, previous, &all[at], nil
}

// Drop removes a function with its versions.
func Drop(ctx context.Context, fab *fabric.Fabric, name string) (clock.Vector, error) {
	entry, err := findEntry(ctx, fab, name)
	if err != nil {
		return nil, err
	}
	all, err := versionsOf(fab, name, appendCandidates(nil, entry)...)
	if err != nil {
		return nil, err
	}
	if !usesCatalog(fab, entry) {
		return dropWithoutEntry(ctx, fab, all)
	}
	seen := slices.Clone(entry.Live)
	if slices.ContainsFunc(all, func(f Function) bool { return f.Incarnation == 0 }) {
		seen = append(seen, 0)
	}
	patch := entry.End(seen...).With(firstVersionField, value.Null())
	receipt, err := changeset.Write(ctx, fab, fabric.Transaction{Writes: []fabric.Write{entryWrite(name, patch)}})
	if err != nil {
		return nil, err
	}
	return receipt.Vector, changeset.Then(ctx, func(ctx context.Context) error { return RemoveLeftovers(ctx, fab) })
}
