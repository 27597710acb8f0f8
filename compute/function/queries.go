package function

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// queryFunctions holds the user functions that clients register for use in queries. The key is the lower-case
// name, and the document is {name, code, deterministic}.
const queryFunctions = reserved.QueryFunctions

// QueryFunction is a user-defined function that only queries call.
type QueryFunction struct {
	Name          string // for example shop::price
	Code          string // a JavaScript function expression
	Deterministic bool   // declared by the client; only stored
}

func decodeQueryFunction(doc value.Value) (f QueryFunction) {
	for name, target := range map[string]*string{"name": &f.Name, "code": &f.Code} {
		v, _ := doc.Get(name)
		*target = strings.Clone(v.Str())
	}
	v, _ := doc.Get("deterministic")
	f.Deterministic = v.Bool()
	return f
}

// FindQueryFunction returns a query function by its case-insensitive name.
func FindQueryFunction(ctx context.Context, fab *fabric.Fabric, name string) (QueryFunction, error) {
	doc, found, err := read(ctx, fab, queryFunctions, strings.ToLower(name))
	if err != nil || !found {
		return QueryFunction{}, cmp.Or(err, ErrNotFound)
	}
	return decodeQueryFunction(doc), nil
}

// ListQueryFunctions returns the query functions of a namespace, or all if namespace is empty, sorted by name.
func ListQueryFunctions(fab *fabric.Fabric, namespace string) (out []QueryFunction, err error) {
	err = scan(fab, queryFunctions, "", func(key string, doc value.Value) bool {
		if inNamespace(key, namespace) {
			out = append(out, decodeQueryFunction(doc))
		}
		return true
	})
	return out, err
}

// inNamespace reports whether a key belongs to a namespace.
func inNamespace(key, namespace string) bool {
	return namespace == "" || strings.HasPrefix(key, strings.TrimSuffix(strings.ToLower(namespace), "::")+"::")
}

// RegisterQueryFunction stores a query function and reports whether its name is new.
func RegisterQueryFunction(ctx context.Context, fab *fabric.Fabric, f *QueryFunction) (created bool, commitVector clock.Vector, err error) {
	if err := reserved.Ensure(ctx, fab, queryFunctions); err != nil {
		return false, nil, err
	}
	all, err := ListQueryFunctions(fab, "")
	if err != nil {
		return false, nil, err
	}
	if len(all) >= MaxFunctions && !slices.ContainsFunc(all, func(existing QueryFunction) bool { return strings.EqualFold(existing.Name, f.Name) }) {
		return false, nil, ErrTooManyFunctions
	}
	receipt, err := fab.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, queryFunctions, strings.ToLower(f.Name), value.Object(
		value.Member{Name: "name", Value: value.String(f.Name)}, value.Member{Name: "code", Value: value.String(f.Code)},
		value.Member{Name: "deterministic", Value: value.Bool(f.Deterministic)}))}})
	return err == nil && receipt.Results[0].Created, receipt.Vector, err
}

// DropQueryFunctions removes one query function or, with isNamespace, all in a namespace. It returns the number removed.
func DropQueryFunctions(ctx context.Context, fab *fabric.Fabric, name string, isNamespace bool) (int, clock.Vector, error) {
	var t fabric.Transaction
	key := strings.ToLower(name)
	err := scan(fab, queryFunctions, "", func(candidate string, _ value.Value) bool {
		if candidate == key && !isNamespace || isNamespace && inNamespace(candidate, name) {
			w := fabric.NewWrite(fabric.Remove, queryFunctions, strings.Clone(candidate), value.Null())
			w.IgnoreAbsent = true // another caller may remove it, too
			t.Writes = append(t.Writes, w)
		}
		return true
	})
	if err != nil || len(t.Writes) == 0 {
		return 0, nil, cmp.Or(err, ErrNotFound)
	}
	receipt, err := fab.Commit(ctx, t)
	return len(t.Writes), receipt.Vector, err
}
