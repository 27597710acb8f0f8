package function

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// hadActionKey is the key of an empty document in _functioncode, which stays for good. Calls can outlast the removal of their version,
// so the versions alone cannot tell whether one may be running. Older versions never read it.
const hadActionKey = "@action"

// IsActionWithHosts reports whether a call can queue a request long after it has read the data for it.
func (f *Function) IsActionWithHosts() bool { return f.Action && len(f.Hosts) > 0 }

// noteActions adds the document hadActionKey to a transaction that stores or removes some of the given versions, if they need it.
func noteActions(ctx context.Context, fab *fabric.Fabric, t *fabric.Transaction, versions []Function) error {
	if !slices.ContainsFunc(versions, func(f Function) bool { return f.IsActionWithHosts() }) {
		return nil
	}
	_, found, err := read(ctx, fab, codeCollection, hadActionKey)
	if !found {
		t.Writes = append(t.Writes, fabric.NewWrite(fabric.Upsert, codeCollection, hadActionKey, value.Object()))
	}
	return err
}

// HadActionWithHosts reports whether a fabric has or had a version for which IsActionWithHosts holds.
func HadActionWithHosts(fab *fabric.Fabric) (found bool, err error) {
	err = scan(fab, Collection, "", func(key string, doc value.Value) bool { // older versions store no hadActionKey
		f := decode(key, doc)
		found = f.IsActionWithHosts()
		return !found
	})
	if !found && err == nil { // comes second, so that it sees a removal during the scan
		_, found, err = read(context.Background(), fab, codeCollection, hadActionKey)
	}
	return found, err
}
