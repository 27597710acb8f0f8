package fabric

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Move records that a collection was renamed. A new release may reserve a name, such as _timers, that a user's collection already has. The
// upgrade then renames that collection out of the way.
type Move struct{ From, To string }

const (
	movedPrefix       = "_moved"
	maxMovedNameBytes = 64 // the longest name that the API accepts
)

// MoveCollections renames the collections for which selected returns true, in one replicated commit. It only records the new name in each
// collection's schema document, so documents, indexes and constraints stay in place. Locations that rename a collection concurrently write
// the same change.
func (f *Fabric) MoveCollections(ctx context.Context, selected func(*View, *Collection) (bool, error)) ([]Move, error) {
	var picked []schema.Identity
	v := f.View()
	for _, c := range v.state.schema.All() {
		ok, err := selected(v, c)
		if err != nil {
			return nil, errors.Join(err, v.Close())
		}
		if ok {
			picked = append(picked, c.Identity())
		}
	}
	if err := v.Close(); err != nil || len(picked) == 0 {
		return nil, err
	}
	var moves []Move
	err := f.SchemaUpdate(ctx, func(s *schema.Schema) (writes []Write, _ error) {
		moves = nil
		for _, id := range picked {
			c, ok := s.Identified(id)
			if !ok || c.MovedFrom != "" {
				continue
			}
			move := Move{From: c.Name, To: movedName(s, c.Name, moves)}
			extra := value.Object(value.Member{Name: schema.ExtraMovedTo, Value: value.String(move.To)})
			// The function home returns the name of the collection that holds schema documents.
			writes = append(writes, NewWrite(Update, home(c.Local), c.Key(), value.Object(value.Member{Name: "extra", Value: extra})))
			moves = append(moves, move)
		}
		return writes, nil
	})
	return moves, err
}

// movedName turns _timers into _moved_timers, with a number appended if that name is taken. An unreplicated (local) collection can shadow
// a replicated one of the same name; both get the same new name.
func movedName(s *schema.Schema, from string, planned []Move) string {
	base := movedPrefix + "_" + strings.TrimPrefix(from, "_")
	for n, suffix := 2, ""; ; n, suffix = n+1, strconv.Itoa(n) {
		to := base[:min(len(base), maxMovedNameBytes-len(suffix))] + suffix
		c, taken := s.Collection(to)
		if (!taken || c.MovedFrom == from) && !slices.ContainsFunc(planned, func(m Move) bool { return m.To == to && m.From != from }) {
			return to
		}
	}
}
