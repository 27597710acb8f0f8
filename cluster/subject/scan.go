package subject

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// To erase or move one person's data, these scans find it in a region, the part of a fabric that only certain locations store. The person is
// the data subject, and is named by a key prefix REGION:ID: "eu:ana" owns the keys "eu:ana" and "eu:ana:order1".
//
// The scans read the raw store, through View.Ground, because an erasure must also find what a fabric.View hides: expired documents, and
// orphans (documents whose foreign key refers to a missing one).

// errStopScan ends a scan early.
var errStopScan = errors.New("the scan has found enough")

// belongsTo reports whether a key belongs to the named subject.
func belongsTo(name, key string) bool {
	rest, ok := strings.CutPrefix(key, name)
	return ok && (rest == "" || rest[0] == ':')
}

// placedCollections lists the document collections whose rows are stored in regions, without materialized queries.
func placedCollections(v *fabric.View) (placed []*fabric.Collection) {
	for _, name := range v.Listed() {
		if c, ok := v.Collection(name); ok && c.Placement != nil && c.HoldsDocuments() && !c.Derived {
			placed = append(placed, c)
		}
	}
	return placed
}

func scan(v *fabric.View, lower, upper []byte, visit func(key, data []byte) error) error {
	it, err := v.Ground().Reader.Scan(lower, upper)
	if err != nil {
		return err
	}
	for err == nil && it.Next() {
		err = visit(it.Key(), it.Value())
	}
	return errors.Join(err, it.Close())
}

// eachDocumentKey visits the keys of a subject's documents that are not removed.
func eachDocumentKey(v *fabric.View, c *fabric.Collection, name string, visit func(key string) error) error {
	return eachDocumentKeyFrom(v, c, name, name, visit)
}

// eachDocumentKeyFrom skips the keys between the subject's name and first.
func eachDocumentKeyFrom(v *fabric.View, c *fabric.Collection, name, first string, visit func(key string) error) error {
	storeKey := func(key string) []byte { return v.Ground().Keys.Document(nil, c.Number, key) }
	start := len(storeKey(""))
	stored := func(key, record []byte) error {
		if codec.RecordHidden(record) && !codec.RecordOrphaned(record) { // a tombstone
			return nil
		}
		return visit(string(key[start:]))
	}
	if err := scan(v, storeKey(name), storeKey(name+"\x00"), stored); err != nil {
		return err
	}
	return scan(v, storeKey(max(first, name+":")), layout.End(storeKey(name+":")), stored)
}

// countDocuments returns how many documents a subject has. The name may be empty.
func countDocuments(v *fabric.View, name string) (count int, err error) {
	for _, c := range placedCollections(v) {
		err = errors.Join(err, eachDocumentKey(v, c, name, func(string) error { count++; return nil }))
	}
	return count, err
}

// findName returns the subject whose name has the given hash, or "" if it has no keys here. It may read all keys of the region. A restore
// from backup needs it, because it knows erased subjects only by their hashes.
func findName(v *fabric.View, hash string) (name string, err error) {
	for _, c := range placedCollections(v) {
		space := v.Ground().Keys.DocumentSpace(c.Number)
		err := scan(v, space, layout.End(space), func(key, _ []byte) error {
			previous := name
			if name, _ = region.SubjectOf(string(key[len(space):])); name != previous && region.RecordKey(name) == hash {
				return errStopScan
			}
			return nil
		})
		if errors.Is(err, errStopScan) {
			return name, nil
		} else if err != nil {
			return "", err
		}
	}
	return "", nil
}

// eachIndexed visits the keys of the documents whose index entries have one of the prefixes.
func eachIndexed(v *fabric.View, x *fabric.Index, visit func(key string) error, prefixes ...[]byte) error {
	space := v.Ground().Keys.IndexSpace(nil, x.Number)
	for _, prefix := range prefixes {
		lower := append(bytes.Clone(space), prefix...)
		if err := scan(v, lower, layout.End(lower), func(entry, _ []byte) error {
			key, err := index.Key(x, entry[len(space):])
			if err != nil {
				return err
			}
			return visit(key)
		}); err != nil {
			return err
		}
	}
	return nil
}

// eachReferrer visits the keys of the documents that refer to key through the foreign key f.
func eachReferrer(v *fabric.View, f *schema.ForeignKey, key string, visit func(key string) error) error {
	if !f.Index.Ready {
		return fmt.Errorf("the index of the reference %s is still being built", f.Name())
	}
	var prefixes [][]byte
	for _, form := range f.ReferenceValues(key) {
		prefixes = append(prefixes, value.AppendKey(nil, form))
	}
	return eachIndexed(v, f.Index, visit, prefixes...)
}

// eachForeignEdge visits the graph edges of other subjects that begin or end at a key of this one.
func eachForeignEdge(v *fabric.View, placed []*fabric.Collection, name string, visit func(edges *fabric.Collection, key string) error) error {
	var prefixes [][]byte
	terminator := value.AppendKeyString(nil, "")
	for _, vertices := range placed {
		for _, direction := range []byte{index.Outbound, index.Inbound} {
			id := vertices.Name + "/" + name
			prefixes = append(prefixes, index.AdjacencyPrefix(direction, id), bytes.TrimSuffix(index.AdjacencyPrefix(direction, id+":"), terminator))
		}
	}
	for _, edges := range placed {
		x, ok := edges.IndexNamed(schema.Edge)
		if !ok || edges.Type != fabric.EdgeCollection {
			continue
		}
		if err := eachIndexed(v, &x, func(key string) error {
			if belongsTo(name, key) {
				return nil
			}
			return visit(edges, key)
		}, prefixes...); err != nil {
			return err
		}
	}
	return nil
}
