package function

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// forQueries has the functions that clients of the AQL family register for queries, by their names in lower case: {name, code, deterministic}.
const forQueries = "_queryfunctions"

// ForQueries is a function that only queries call.
type ForQueries struct {
	Name          string // as in shop::price
	Code          string // an expression in JavaScript, which is a function
	Deterministic bool   // as the client says; nothing depends on it
}

func forQuery(doc value.Value) (f ForQueries) {
	for name, to := range map[string]*string{"name": &f.Name, "code": &f.Code} {
		v, _ := doc.Get(name)
		*to = strings.Clone(v.Str())
	}
	v, _ := doc.Get("deterministic")
	f.Deterministic = v.Bool()
	return f
}

// FindForQueries gives one by its name, in which case does not count.
func FindForQueries(ctx context.Context, in *fabric.Fabric, name string) (ForQueries, error) {
	doc, found, err := read(ctx, in, forQueries, strings.ToLower(name))
	if err != nil || !found {
		return ForQueries{}, cmp.Or(err, ErrNotFound)
	}
	return forQuery(doc), nil
}

// ListForQueries lists those of a space, or all if that is empty, by name.
func ListForQueries(in *fabric.Fabric, space string) (out []ForQueries, err error) {
	err = scan(in, forQueries, "", func(key string, doc value.Value) bool {
		if within(key, space) {
			out = append(out, forQuery(doc))
		}
		return true
	})
	return out, err
}

// within tells whether a key belongs to a space.
func within(key, space string) bool {
	return space == "" || strings.HasPrefix(key, strings.TrimSuffix(strings.ToLower(space), "::")+"::")
}

// RegisterForQueries stores one. created tells that there was none of this name.
func RegisterForQueries(ctx context.Context, in *fabric.Fabric, f *ForQueries) (created bool, seen clock.Vector, err error) {
	if err := provide(ctx, in, forQueries); err != nil {
		return false, nil, err
	}
	all, err := ListForQueries(in, "")
	if err != nil {
		return false, nil, err
	}
	if len(all) >= Most && !slices.ContainsFunc(all, func(had ForQueries) bool { return strings.EqualFold(had.Name, f.Name) }) {
		return false, nil, ErrFull
	}
	receipt, err := in.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, forQueries, strings.ToLower(f.Name), value.Object(
		value.Member{Name: "name", Value: value.String(f.Name)}, value.Member{Name: "code", Value: value.String(f.Code)},
		value.Member{Name: "deterministic", Value: value.Bool(f.Deterministic)}))}})
	return err == nil && receipt.Results[0].Created, receipt.Vector, err
}

// DropForQueries removes one, or with group all of a space, and tells how many there were.
func DropForQueries(ctx context.Context, in *fabric.Fabric, name string, group bool) (int, clock.Vector, error) {
	var t fabric.Transaction
	key := strings.ToLower(name)
	err := scan(in, forQueries, "", func(at string, _ value.Value) bool {
		if at == key && !group || group && within(at, name) {
			w := fabric.NewWrite(fabric.Remove, forQueries, strings.Clone(at), value.Null())
			w.IgnoreAbsent = true // another caller may remove it, too
			t.Writes = append(t.Writes, w)
		}
		return true
	})
	if err != nil || len(t.Writes) == 0 {
		return 0, nil, cmp.Or(err, ErrNotFound)
	}
	receipt, err := in.Commit(ctx, t)
	return len(t.Writes), receipt.Vector, err
}
