// Package deploy has the decisions of a switch from one version of an application to the next. It has no goroutines, clock or I/O, so
// the server and the simulator run the same code.
//
// # The pointer
//
// One commit of the application's fabric, the switch, stores the code, schemas, roles, issuers, limits and materialized queries of a
// version, and raises the pointer (changeset.SwitchedAt). A call reads the pointer first, and begins again if it has moved before the
// call has its code and its rights. An action cannot begin again, so it keeps its pointer and reads its roles as of that.
//
// # Roles
//
// Administrators also set and remove roles by hand, at any location. Those writes go to the system fabric, which replicates
// separately. So a role has these records:
//
//	application's fabric  History  the rules that each switch has given it
//	system fabric         record   the rules that were last set by hand; absent after a removal. A deploy never writes it
//	system fabric         Edits    how often each location has set or removed it by hand; committed with the record
//	system fabric         Role     a copy of the newest version, for the machines that lack the application's fabric
//
// History.At finds the version for a pointer, and Choose decides between that version and the record.
//
// # Invariants
//
//   - Nothing that the old version uses changes before Commit, so a failure needs no undo.
//   - Where the fabric is present, the rules of a role do not depend on Publish, nor on which of the two fabrics is ahead. A role that
//     it lacks has the denials of the copy, because assignments can arrive first.
//   - An edit that a version has not seen takes effect wherever it arrives. If neither has seen the other, both restrict.
//
// A location with 0.4.0 reads only the record. While the planet may have one, a deploy sets roles as if by hand: see Steps.
package deploy

// Step is a part of a switch.
type Step uint8

// The steps. A switch stops at the first that fails.
const (
	// Prepare stores what nothing refers to yet, such as code, and collects the writes of Commit. It reads the Edits for History.Next.
	Prepare Step = iota
	// Narrow sets the record of each changed role to what both versions allow.
	Narrow
	// Commit is the one commit of the application's fabric.
	Commit
	// Publish copies the new roles to the system fabric. The next deploy repeats it.
	Publish
)

// Steps returns the steps of a switch in order. mixed says that a location may run 0.4.0. Then Commit has no roles and Publish sets
// their records, so calls may be refused between Narrow and Publish. No location gets Commit before Narrow, but another location can get
// Publish before Commit, and then runs the old code with the new roles.
func Steps(mixed bool) []Step {
	if mixed {
		return []Step{Prepare, Narrow, Commit, Publish}
	}
	return []Step{Prepare, Commit, Publish}
}
