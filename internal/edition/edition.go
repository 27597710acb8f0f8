// Package edition has the table of the defaults that depend on the edition of a fabric.
//
// Released programs rely on defaults that have a safer form. So a fabric has an edition, as a Rust crate has: the first keeps those
// defaults, and each later one changes some. Code never compares editions. It asks Edition.Has for its row of the table.
//
// To add a row, append a Default and its Row in table.go, and a case in package editiontest. To add an edition, raise Latest,
// and give it a marker here and in fabric/reserved. The rows of a released edition never change.
package edition

import "fmt"

// Edition selects the defaults of a fabric. It only rises.
type Edition int

// The editions of this program.
const (
	First  Edition = 1
	Latest Edition = 2
)

var markers = [Latest + 1]string{2: "_system.edition2"}

// Marker names the empty system collection that a fabric has once it was raised to e, which must be after First. Collections replicate
// and are in backups, and markers are never dropped, so the higher of two concurrent changes wins.
func (e Edition) Marker() string { return markers[e] }

// Check refuses a number that is no edition.
func (e Edition) Check() error {
	if e < First || e > Latest {
		return fmt.Errorf("there is no edition %d: want %d to %d", e, First, Latest)
	}
	return nil
}

// CheckRaise refuses a change from e that is impossible.
func (e Edition) CheckRaise(to Edition) error {
	if err := to.Check(); err != nil || to >= e {
		return err
	}
	return fmt.Errorf("the fabric has edition %d, and cannot go back to %d: an explicit option gives a program the earlier behaviour", e, to)
}

// Has reports whether a default has its later form in e.
func (e Edition) Has(d Default) bool { return e >= table[d].Since }

// OfNewFabrics returns the edition of a fabric that a _system of edition e creates, if the request names none.
func (e Edition) OfNewFabrics() Edition {
	if e.Has(NewFabrics) {
		return e
	}
	return First
}

// Changes lists the defaults that differ between e and a later edition.
func (e Edition) Changes(to Edition) (changed []Default) {
	for d := range Default(len(table)) {
		if !e.Has(d) && to.Has(d) {
			changed = append(changed, d)
		}
	}
	return changed
}

// Default is a row of the table.
type Default int

// Row describes a default. Its texts are Markdown.
type Row struct {
	Name  string
	Since Edition // the first edition with the behaviour After
	// Stored says that the default is resolved when a program is deployed, and stored with it. Others apply to each request.
	Stored        bool
	Before, After string
	Instead       string // what to write where After does not fit
}

// Row returns the description of d.
func (d Default) Row() Row { return table[d] }
