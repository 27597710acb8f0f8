// Package function keeps the functions of a fabric: code under a name, with its earlier versions.
//
// # Guarantees
//
//   - A deployment is one transaction, and reaches the other locations of the fabric as such: wherever a function is seen, its code is.
//   - What a version is never changes: its id is a hash of all that is deployed. Functions that were deployed at two locations at the
//     same moment are one of the two everywhere, never a mixture.
//   - A function has its last 10 versions. Returning to one of them writes the name of the version and nothing else.
//
// # Shapes
//
// Four kinds of documents in two collections of the system, and a third one for the results of calls, which package api reads and writes:
//
//	_functions/NAME              {use: "VERSION SINCE CREATED"}
//	                             which version is in use, with Function.Since and Created: one text, as fields merge each alone
//	_functions/NAME:VERSION      {deployed, user, ...}      what calls need to know
//	_functioncode/NAME:VERSION   {source, written, map}     what only a new instance needs; the last two for TypeScript
//	_functioncode/:NAME          {value, changed, user}     a secret
package function

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// The collections of functions.
const (
	Collection = "_functions"
	codes      = "_functioncode"
	Replies    = "_functionreplies" // of calls that may be repeated; they expire
)

// Owns tells whether a collection is one of functions.
func Owns(collection string) bool {
	return slices.Contains([]string{Collection, codes, Replies, forQueries, Schedules, Timers}, collection)
}

// Limits of functions.
const (
	SourceBytes = 1 << 20
	Versions    = 10 // that are kept of a function
	Most        = 1000
)

// Function is a version of a function.
type Function struct {
	Name     string
	Version  string
	Deployed int64    // Unix milliseconds
	User     string   // who deployed it
	Roles    []string // it may do what these allow; nil for everything in the fabric
	Stream   string   // whose messages it handles; empty for none
	Attempts int      // how often a message is tried
	Schedule string   // when messages are published to the stream, as package schedule reads it; empty for a stream that others publish to
	Hosts    []string // to which it may send requests
	Secrets  []string // that it may read
	Public   bool     // it answers requests without credentials
	Language string   // in which it is written: TypeScript, WebAssembly, or empty for JavaScript
	// Since is the time, in Unix milliseconds, from which on it handles the messages of the stream. It does not change when another version with
	// the same stream takes over. Created is when the name was given to a function that was not there. Both are set in the version in use.
	Since, Created int64
}

// The values of Function.Language.
const (
	TypeScript  = "ts"
	WebAssembly = "wasm"
)

// Code is that of a version.
type Code struct {
	Source  string // in JavaScript, or a module in WebAssembly as package api packs it
	Written string // in Function.Language; empty when that is JavaScript
	Map     string // where the places of Source are in Written, as package typescript has it
}

// Text is the code as it was written.
func (c *Code) Text() string { return cmp.Or(c.Written, c.Source) }

func (c *Code) document() value.Value {
	out := []value.Member{{Name: "source", Value: value.String(c.Source)}}
	if c.Written != "" {
		out = append(out, value.Member{Name: "written", Value: value.String(c.Written)}, value.Member{Name: "map", Value: value.String(c.Map)})
	}
	return value.Object(out...)
}

// Errors.
var (
	ErrNotFound = errors.New("function not found")
	ErrVersion  = errors.New("version not found")
	ErrFirst    = errors.New("there is no earlier version")
	ErrFull     = fmt.Errorf("a fabric has at most %d functions", Most)
)

// Identify gives the version of a function with this code.
func (f *Function) Identify(source string) string {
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
	return hex.EncodeToString(h.Sum(nil)[:6])
}

// Key names the function and its version in their collections.
func (f *Function) Key() string { return f.Name + ":" + f.Version }

func texts(list []string) value.Value {
	out := make([]value.Value, len(list))
	for i, text := range list {
		out[i] = value.String(text)
	}
	return value.Array(out...)
}

func (f *Function) document() value.Value {
	out := []value.Member{{Name: "deployed", Value: value.Int(f.Deployed)}, {Name: "user", Value: value.String(f.User)}}
	if f.Roles != nil {
		out = append(out, value.Member{Name: "roles", Value: texts(f.Roles)})
	}
	if len(f.Hosts) > 0 {
		out = append(out, value.Member{Name: "hosts", Value: texts(f.Hosts)})
	}
	if len(f.Secrets) > 0 {
		out = append(out, value.Member{Name: "secrets", Value: texts(f.Secrets)})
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
	return value.Object(out...)
}

func decode(key string, doc value.Value) Function {
	member := func(name string) value.Value {
		v, _ := doc.Get(name)
		return v
	}
	f := Function{User: member("user").Str(), Stream: member("stream").Str(), Schedule: member("schedule").Str(), Language: member("language").Str(), Public: member("public").Bool()}
	f.Name, f.Version, _ = strings.Cut(key, ":")
	f.Deployed, _ = member("deployed").Int64()
	attempts, _ := member("attempts").Int64()
	f.Attempts = int(attempts)
	if roles, found := doc.Get("roles"); found {
		f.Roles = []string{}
		for _, r := range roles.Items() {
			f.Roles = append(f.Roles, r.Str())
		}
	}
	for _, host := range member("hosts").Items() {
		f.Hosts = append(f.Hosts, host.Str())
	}
	for _, secret := range member("secrets").Items() {
		f.Secrets = append(f.Secrets, secret.Str())
	}
	return f
}

func one(name string, v value.Value) value.Value {
	return value.Object(value.Member{Name: name, Value: v})
}

// use is the document that says which version is in use, after another one, which may be empty.
func use(now int64, next, before *Function) value.Value {
	next.Since, next.Created = now, now
	if before.Created > 0 {
		next.Created = before.Created
	}
	if before.Stream == next.Stream && before.Since > 0 {
		next.Since = before.Since
	}
	return one("use", value.String(fmt.Sprint(next.Version, " ", next.Since, " ", next.Created)))
}

// Deploy stores a version, which Identify has named, and uses it.
func Deploy(ctx context.Context, in *fabric.Fabric, f *Function, code *Code) (clock.Vector, error) {
	for _, name := range []string{Collection, codes, Replies} {
		if err := provide(ctx, in, name); err != nil {
			return nil, err
		}
	}
	all, err := All(in)
	if err != nil {
		return nil, err
	}
	if len(all) >= Most && !slices.ContainsFunc(all, func(had Function) bool { return had.Name == f.Name }) {
		return nil, ErrFull
	}
	had, err := History(in, f.Name)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	if len(had) > 0 { // also when the clock stands still or went back: the last deployment is the newest version
		f.Deployed = max(f.Deployed, had[0].Deployed+1)
	}
	before, err := Find(ctx, in, f.Name)
	if err != nil && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrVersion) {
		return nil, err
	}
	t := fabric.Transaction{Writes: []fabric.Write{
		fabric.NewWrite(fabric.Upsert, codes, f.Key(), code.document()),
		fabric.NewWrite(fabric.Upsert, Collection, f.Key(), f.document()),
		fabric.NewWrite(fabric.Upsert, Collection, f.Name, use(f.Deployed, f, &before)),
	}}
	had = slices.DeleteFunc(had, func(old Function) bool { return old.Version == f.Version })
	for _, old := range had[min(len(had), Versions-1):] {
		t.Writes = append(t.Writes, remove(&old)...)
	}
	receipt, err := in.Commit(ctx, t)
	return receipt.Vector, err
}

// ProvideReplies creates the collection Replies in a fabric that has had no function yet.
func ProvideReplies(ctx context.Context, in *fabric.Fabric) error { return provide(ctx, in, Replies) }

// provide makes a collection of this package if it is not there.
func provide(ctx context.Context, in *fabric.Fabric, name string) error {
	if _, ok := in.Collection(name); ok {
		return nil
	}
	spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Model: "DOC", System: true, Expires: name == Replies || name == Timers}
	if _, err := in.CreateCollection(ctx, spec, nil); err != nil && fabric.CodeOf(err) != fabric.CollectionExists {
		return err
	}
	return nil
}

func remove(f *Function) []fabric.Write {
	return []fabric.Write{fabric.NewWrite(fabric.Remove, codes, f.Key(), value.Null()), fabric.NewWrite(fabric.Remove, Collection, f.Key(), value.Null())}
}

// read gives the content of a document that only this package writes.
func read(ctx context.Context, in *fabric.Fabric, collection, key string) (value.Value, bool, error) {
	doc, found, err := in.Get(ctx, collection, key)
	if fabric.CodeOf(err) == fabric.CollectionNotFound || err == nil && !found {
		return value.Null(), false, nil
	}
	if err != nil {
		return value.Null(), false, err
	}
	content, err := doc.Value()
	return content, err == nil, err
}

// Find gives the version of a function that is in use.
func Find(ctx context.Context, in *fabric.Fabric, name string) (Function, error) {
	head, found, err := read(ctx, in, Collection, name)
	if err != nil || !found || strings.Contains(name, ":") {
		return Function{}, cmp.Or(err, ErrNotFound)
	}
	use := inUse(head)
	f, err := Version(ctx, in, name, use.version)
	f.Since, f.Created = use.since, use.created
	return f, err
}

// used is what a document says of the version in use.
type used struct {
	version        string
	since, created int64
}

func inUse(head value.Value) (u used) {
	v, _ := head.Get("use")
	parts := strings.Fields(strings.Clone(v.Str()) + " 0 0 0")
	u.version = parts[0]
	u.since, _ = strconv.ParseInt(parts[1], 10, 64)
	u.created, _ = strconv.ParseInt(parts[2], 10, 64)
	return u
}

// Version gives a version of a function.
func Version(ctx context.Context, in *fabric.Fabric, name, version string) (Function, error) {
	key := name + ":" + version
	doc, found, err := read(ctx, in, Collection, key)
	if err != nil || !found {
		return Function{}, cmp.Or(err, ErrVersion)
	}
	return decode(key, doc), nil
}

// Code gives the code of a version.
func (f *Function) Code(ctx context.Context, in *fabric.Fabric) (c Code, err error) {
	doc, found, err := read(ctx, in, codes, f.Key())
	if err != nil || !found {
		return c, cmp.Or(err, ErrVersion)
	}
	for name, to := range map[string]*string{"source": &c.Source, "written": &c.Written, "map": &c.Map} {
		text, _ := doc.Get(name)
		*to = text.Str()
	}
	return c, nil
}

// scan visits the documents of a collection of this package in the order of their keys.
func scan(in *fabric.Fabric, collection, after string, visit func(key string, doc value.Value) bool) error {
	if _, ok := in.Collection(collection); !ok {
		return nil
	}
	v := in.View()
	defer func() { _ = v.Close() }()
	var bad error
	err := v.Each(collection, after, false, func(d fabric.Document) bool {
		content, err := d.Value()
		if bad = err; err != nil {
			return false
		}
		return visit(d.Key, content)
	})
	return errors.Join(err, bad)
}

// All lists the functions by name, each in the version that is in use.
func All(in *fabric.Fabric) ([]Function, error) {
	heads, out := map[string]used{}, []Function(nil)
	err := scan(in, Collection, "", func(key string, doc value.Value) bool {
		name, version, isVersion := strings.Cut(key, ":")
		if !isVersion {
			heads[strings.Clone(name)] = inUse(doc)
		} else if use := heads[name]; use.version == version { // a key sorts before those that go on after it
			f := decode(strings.Clone(key), doc.Clone())
			f.Since, f.Created = use.since, use.created
			out = append(out, f)
		}
		return true
	})
	slices.SortFunc(out, func(a, b Function) int { return strings.Compare(a.Name, b.Name) })
	return out, err
}

// History lists the versions of a function, the newest first.
func History(in *fabric.Fabric, name string) ([]Function, error) {
	var out []Function
	err := scan(in, Collection, name+":", func(key string, doc value.Value) bool {
		if !strings.HasPrefix(key, name+":") {
			return false
		}
		out = append(out, decode(strings.Clone(key), doc.Clone()))
		return true
	})
	if err == nil && len(out) == 0 {
		err = ErrNotFound
	}
	slices.SortStableFunc(out, func(a, b Function) int { return int(b.Deployed - a.Deployed) })
	return out, err
}

// Return uses another version again from now on: the one before the present one when none is named.
func Return(ctx context.Context, in *fabric.Fabric, name, version string, now int64) (Function, clock.Vector, error) {
	before, err := Find(ctx, in, name)
	if err != nil && !errors.Is(err, ErrVersion) { // another location may have removed the version in use as too old, at the moment of a return to it
		return before, nil, err
	}
	all, err := History(in, name)
	if err != nil {
		return before, nil, err
	}
	at := slices.IndexFunc(all, func(f Function) bool { return f.Version == version })
	if version == "" {
		at = 1 + slices.IndexFunc(all, func(f Function) bool { return f.Version == before.Version })
	}
	if version == "" && at == len(all) {
		return before, nil, ErrFirst
	}
	if at < 0 || at >= len(all) {
		return before, nil, ErrVersion
	}
	next := &all[at]
	receipt, err := in.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Replace, Collection, name, use(now, next, &before))}})
	if fabric.CodeOf(err) == fabric.NotFound {
		err = ErrNotFound // another caller has just dropped it
	}
	return *next, receipt.Vector, err
}

// Drop removes a function with its versions.
func Drop(ctx context.Context, in *fabric.Fabric, name string) (clock.Vector, error) {
	all, err := History(in, name)
	if err != nil {
		return nil, err
	}
	t := fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Remove, Collection, name, value.Null())}}
	for i := range all {
		t.Writes = append(t.Writes, remove(&all[i])...)
	}
	receipt, err := in.Commit(ctx, t)
	if fabric.CodeOf(err) == fabric.NotFound {
		err = ErrNotFound // another caller was faster
	}
	return receipt.Vector, err
}
