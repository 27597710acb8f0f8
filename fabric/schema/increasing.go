package schema

import (
	"fmt"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// An increasing field merges by keeping the maximum. For a top-level field such as "level", that is the largest value. For a
// nested field such as "highest.amount", the whole object highest with the largest amount wins, so that the winner of an
// auction stays with its bid. That does not apply if highest.amount is itself declared as a maximum.

// IncreasingAt returns the path that merges as a maximum for an increasing field, and the member by which its values are compared.
func IncreasingAt(declared crdt.Declarations, field string) (path value.Path, orderBy string, err error) {
	if path, err = parseFieldPath(field); err != nil {
		return nil, "", err
	}
	if len(path) == 1 || declared.At(path).Type != crdt.Register {
		return path, "", nil
	}
	last := len(path) - 1
	return path[:last], path[last], nil
}

// WithIncreasing adds an increasing field to the merge rules of a collection. It fails if the field already has a different rule.
func WithIncreasing(declared crdt.Declarations, field string) (crdt.Declarations, error) {
	path, orderBy, err := IncreasingAt(declared, field)
	if err != nil {
		return declared, err
	}
	switch old := declared.At(path); {
	case old.Type == crdt.Register:
	case old.Disputed || old.By != orderBy || old.Type != crdt.Max && old.Type != crdt.Increasing: // Disputed: concurrent declarations disagree
		return declared, fmt.Errorf("%s can only increase if %s merges as a maximum%s, and it is declared otherwise: %s", field, path,
			map[bool]string{true: " by " + orderBy}[orderBy != ""], old.Value())
	}
	return declared.With(path, crdt.Declaration{Type: crdt.Increasing, By: orderBy})
}

// addIncreasing adds the merge rules that the declared increasing fields imply. If a concurrent declaration gave a field a
// conflicting rule, that rule wins at every location.
func (c *Collection) addIncreasing() {
	c.Declared = c.CRDT
	for _, field := range c.Promises.Increasing {
		if extended, err := WithIncreasing(c.CRDT, field); err == nil {
			c.CRDT = extended
		}
	}
}

// IncreasingField finds the declared field by its name or by the name of the object that contains it. The name may be empty
// if the collection has only one increasing field.
func (c *Collection) IncreasingField(name string) (field string, path value.Path, found bool) {
	for _, f := range c.Promises.Increasing {
		at, orderBy, err := IncreasingAt(c.Declared, f)
		if err != nil || c.CRDT.At(at) != (crdt.Declaration{Type: crdt.Increasing, By: orderBy}) {
			continue
		}
		if name == f || name == at.String() || name == "" && len(c.Promises.Increasing) == 1 {
			return f, at, true
		}
	}
	return "", nil, false
}
