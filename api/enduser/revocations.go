package enduser

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

const maxListedRevocations = 20

// Revocations summarizes the revocations that a fabric still stores. It has no names, because only the hash of a subject is stored.
type Revocations struct {
	Count  int64   // the subjects that were revoked
	Latest []int64 // the times of the last revocations, one for each subject, in Unix milliseconds and the newest first
}

// ListRevocations returns the revocations of all subjects.
func ListRevocations(ctx context.Context, f *fabric.Fabric) (out Revocations, _ error) {
	if _, exists := f.Collection(reserved.Revocations); !exists {
		return out, nil
	}
	view := f.View()
	defer func() { _ = view.Close() }()
	var decodeErr error
	err := view.Each(reserved.Revocations, "", false, func(doc fabric.Document) bool {
		var at int64
		at, decodeErr = revocationTime(doc)
		out.Count++
		i, _ := slices.BinarySearchFunc(out.Latest, at, func(a, b int64) int { return cmp.Compare(b, a) })
		out.Latest = slices.Insert(out.Latest, i, at)
		out.Latest = out.Latest[:min(len(out.Latest), maxListedRevocations)]
		return decodeErr == nil && ctx.Err() == nil
	})
	return out, cmp.Or(err, decodeErr, ctx.Err())
}

// RevocationsOf returns the last revocation of one subject, if it has one.
func RevocationsOf(f *fabric.Fabric, subject string) (Revocations, error) {
	if err := checkSubject(subject); err != nil {
		return Revocations{}, err
	}
	at, err := lastRevocation(f, subject)
	if at == 0 || err != nil {
		return Revocations{}, err
	}
	return Revocations{Count: 1, Latest: []int64{at}}, nil
}
