package function

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// Copy stores the active versions of the selected functions in the fabric of a dry run, and returns their names. It is much cheaper
// than deploying each, because it checks nothing and commits in batches. modules are those of from, by digest.
func Copy(ctx context.Context, from, to *fabric.Fabric, modules map[string]*Module, selected func(*Function) bool) (names []string, err error) {
	all, err := All(from)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	for _, name := range []string{Collection, codeCollection} {
		if err := reserved.Ensure(ctx, to, name); err != nil {
			return nil, err
		}
	}
	for _, m := range modules {
		writes, err := moduleWrites(to, []*Module{{Digest: m.Digest, Source: m.Source}}, 0)
		if err == nil {
			_, err = to.Commit(ctx, fabric.Transaction{Writes: writes})
		}
		if err != nil {
			return nil, err
		}
	}
	const batchWrites, batchBytes = 400, 1 << 20
	var t fabric.Transaction
	size := 0
	for i := range all {
		if f := &all[i]; selected(f) {
			code, err := f.Code(ctx, from)
			if err != nil {
				return nil, err
			}
			f.Incarnation = 0 // the copy has no catalogue entries
			t.Writes = append(t.Writes, fabric.NewWrite(fabric.Upsert, codeCollection, f.storedKey(), code.document()),
				fabric.NewWrite(fabric.Upsert, Collection, f.storedKey(), f.document()),
				fabric.NewWrite(fabric.Upsert, Collection, f.Name, activeVersion{}.replace(ctx, to, f.Deployed, f, &Function{})))
			if f.MapDigest != "" {
				t.Writes = append(t.Writes, fabric.NewWrite(fabric.Upsert, codeCollection, f.mapKey(), singleField("map", value.String(code.SourceMap))))
			}
			names, size = append(names, f.Name), size+len(code.Source)+len(code.Original)+len(code.SourceMap)
		}
		if len(t.Writes) >= batchWrites || size >= batchBytes || i == len(all)-1 && len(t.Writes) > 0 {
			if _, err := to.Commit(ctx, t); err != nil {
				return nil, err
			}
			t, size = fabric.Transaction{}, 0
		}
	}
	return names, nil
}
