package policy

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Rights are what a caller may do in one fabric. Nil may do everything.
type Rights struct {
	fabric      Right
	collections map[string]*Collection
	other       *Collection // without a word of its own
	system      *Collection // the same, of the system
	workers     map[string]Right
	worker      Right
	denied      map[string]bool
	unconfirmed []restriction // whose collection may be misspelt
	attributes  value.Value
	parameters  value.Value // the same for plans
	shape       string
	fingerprint string
	limit       *Limit                 // nil for none
	streams     *Rights                // nil if streams have the rights of collections
	isStream    func(name string) bool // nil without streams
}

// Make puts the roles of a caller together. Attributes are an object of what conditions may ask of the caller.
func Make(roles []Role, attributes value.Value) (*Rights, error) {
	r := &Rights{collections: map[string]*Collection{}, workers: map[string]Right{}, denied: map[string]bool{}}
	asked := map[string]bool{}
	for i := range roles {
		role := &roles[i]
		r.fabric |= role.fabric
		r.worker |= role.worker(others)
		for _, name := range role.of() {
			r.collections[name] = nil
		}
		for _, name := range role.unconfirmed() {
			r.unconfirmed = append(r.unconfirmed, restriction{role, name})
		}
		for name := range role.workers {
			r.workers[name] = 0
		}
		for _, id := range role.deny {
			r.denied[id] = true
		}
		for _, c := range role.rows {
			for _, name := range c.Attributes() {
				asked[name] = true
			}
		}
	}
	var kept []value.Member
	for name := range asked {
		if v, ok := attributes.Get(name); ok && !v.IsNull() {
			kept = append(kept, value.Member{Name: name, Value: v.Clone()})
		}
	}
	r.attributes = value.Object(kept...)
	for i := range kept {
		kept[i].Name = predicate.Parameter(kept[i].Name)
	}
	r.parameters = value.Object(kept...)
	delete(r.collections, others)
	for name := range r.collections {
		r.collections[name] = join(roles, name, r.attributes)
	}
	r.other, r.system = join(roles, others, r.attributes), join(roles, "_", r.attributes)
	for name := range r.workers {
		for i := range roles {
			r.workers[name] |= roles[i].worker(name)
		}
	}
	r.hideSavedQueries()
	r.hideGraphs()
	r.print(roles)
	return r, nil
}

// print names the rights.
func (r *Rights) print(roles []Role) {
	var texts []string
	for i := range roles {
		texts = append(texts, roles[i].text.String())
	}
	slices.Sort(texts)
	digest := sha256.New()
	for _, text := range slices.Compact(texts) {
		digest.Write(append([]byte(text), 0))
	}
	for _, m := range r.attributes.Members() {
		digest.Write(append([]byte(m.Name), 0))
	}
	r.shape = hex.EncodeToString(digest.Sum(nil))
	digest.Write(value.AppendJSON(nil, r.attributes))
	r.fingerprint = hex.EncodeToString(digest.Sum(nil))
}

// Fabric is the right to the fabric itself.
func (r *Rights) Fabric() Right {
	if r == nil {
		return all
	}
	return r.fabric
}

// everything may be done with any collection.
var everything = &Collection{right: all, seesAll: true, changesAll: true}

// Collection is what may be done with a collection, or with the stream of its changes: they show what the documents do. It is never nil.
func (r *Rights) Collection(name string) *Collection {
	if r == nil {
		return everything
	}
	isStream := r.isStream != nil && r.isStream(name)
	if publisher, ok := rows.PublisherOf(name); ok {
		if isStream && !r.streams.granted(name).right.Has(Read) {
			return &Collection{}
		}
		if own, restricted := r.collections[name]; restricted && !own.SeesAll() { // only roles of earlier versions have such an entry
			return &Collection{}
		}
		name = publisher
	} else if isStream {
		return r.limit.apply(name, r.streams.granted(name))
	}
	return r.limit.apply(name, r.granted(name))
}

// Worker is the right to a query worker.
func (r *Rights) Worker(name string) Right {
	if r == nil {
		return all
	}
	if right, ok := r.workers[name]; ok {
		return right
	}
	return r.worker
}

// Operation says whether no role denies an operation of the public interface.
func (r *Rights) Operation(id string) bool { return r == nil || !r.denied[id] }

// Parameters are the attributes of the caller that conditions ask for, called as in Filters.
func (r *Rights) Parameters() value.Value {
	if r == nil {
		return value.Object()
	}
	return r.parameters
}

// Fingerprint is equal for equal rights, and for no others. It is "" for a nil r.
func (r *Rights) Fingerprint() string {
	if r == nil {
		return ""
	}
	if r.limit != nil && r.limit.Tightened() { // what was opened with these rights has to end
		return r.fingerprint + "-tightened"
	}
	return r.fingerprint
}

// Shape is equal for rights that differ in the values of attributes at most: a plan fits all of them, a result does not.
func (r *Rights) Shape() string {
	if r == nil {
		return ""
	}
	return r.shape
}

// worker is the right that a role gives to a query worker.
func (r *Role) worker(name string) Right {
	if r.fabric.Has(Admin) {
		return all
	}
	if right, ok := r.workers[name]; ok {
		return right
	}
	if right, ok := r.workers[others]; ok {
		return right
	}
	if r.fabric.Has(Read) {
		return r.fabric | Run
	}
	return r.fabric
}

// join puts together what roles say of a collection.
func join(roles []Role, name string, attributes value.Value) *Collection {
	c := &Collection{}
	for i := range roles {
		right := roles[i].right(name)
		c.right |= right
		if right&(Read|Write) == 0 {
			continue
		}
		g := &grant{}
		if condition := said(roles[i].rows, name); condition != nil {
			bound, ok := condition.Bind(attributes)
			if !ok {
				continue
			}
			g.when = bound
		}
		f := said(roles[i].fields, name)
		if f.hidesAll {
			continue
		}
		g.hidden, g.change = maskOf(f.hide), f.change
		if right.Has(Read) {
			c.reads = append(c.reads, g)
		}
		if right.Has(Write) {
			c.writes = append(c.writes, g)
		}
	}
	c.seesAll = slices.ContainsFunc(c.reads, func(g *grant) bool { return g.when == nil && g.hidden == nil })
	c.changesAll = slices.ContainsFunc(c.writes, func(g *grant) bool { return g.when == nil && g.hidden == nil && g.change == nil })
	c.everHidden()
	return c
}

// grant is what one role gives of a collection.
type grant struct {
	when   *predicate.Bound // nil: always
	hidden *mask            // nil: nothing
	change []value.Path     // nil: all
}
