package migration

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/fabric"
)

// A finished migration runs on late rows whether or not the project still has it. Replacing its code with RETURN null withdraws it.

// DoesNothing reports whether a migration is only RETURN null.
func (m *Migration) DoesNothing() bool {
	return m.Language == C8QL && strings.EqualFold(strings.Join(strings.Fields(m.Code), " "), "RETURN null")
}

// Withdrawal changes whether a finished migration runs on late rows.
type Withdrawal struct {
	Name      string
	Withdrawn bool // false if its code is restored
}

// Withdrawals returns the changes that a list of migrations asks for.
func Withdrawals(f *fabric.Fabric, list []Migration) (changes []Withdrawal, _ error) {
	ledger, err := ReadLedger(f)
	if err != nil {
		return nil, err
	}
	for _, m := range list {
		was := slices.Contains(ledger.Withdrawn, m.Name)
		if was == m.DoesNothing() || !slices.Contains(ledger.Names, m.Name) {
			continue
		}
		c, err := checkpointOf(f, m.Name)
		if err != nil {
			return nil, err
		}
		if isOriginal := c.Digest == m.digest(); c.Done && isOriginal == was {
			changes = append(changes, Withdrawal{m.Name, !was})
		}
	}
	return changes, nil
}

// Store puts the change into the ledger.
func (w Withdrawal) Store(ctx context.Context, f *fabric.Fabric, lock *applylock.Lock) error {
	l, err := ReadLedger(f)
	if err != nil {
		return err
	}
	if l.Withdrawn = slices.DeleteFunc(l.Withdrawn, func(name string) bool { return name == w.Name }); w.Withdrawn {
		l.Withdrawn = append(l.Withdrawn, w.Name)
	}
	text, _ := json.Marshal(l) // it has only strings and numbers
	return lock.Store(ctx, ledgerName, text)
}
