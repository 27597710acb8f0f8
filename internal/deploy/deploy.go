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
//	system fabric         Copies   the newest version, and those that were announced before their switches
//
// History.At finds the version for a pointer, and Choose decides between that version and the record. A copy also limits the role:
//
//   - at a machine that lacks the fabric, which cannot tell whether an announced switch was committed;
//   - for a caller who got its roles after a switch that the machine lacks;
//   - if its switch can no longer arrive, after a restore or an eviction. The next deploy turns that limit into a change by hand.
//
// # Invariants
//
//   - Nothing that the old version uses changes before Commit, so a failure needs no undo. Its announcement stays until the next deploy.
//   - Where the fabric is present, the rules of the old version's callers do not depend on Announce or Publish, nor on which of the
//     two fabrics is ahead. A role that it lacks has the denials of the copies, because assignments can arrive first.
//   - The system fabric has each version before its switch, so neither a crash nor a restore of the fabric undoes a withdrawal.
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
	// Announce copies the new roles to the system fabric, beside the published ones.
	Announce
	// Narrow sets the record of each changed role to what both versions allow.
	Narrow
	// Commit is the one commit of the application's fabric.
	Commit
	// Widen sets the records to the new rules. One that gains a permission waits until every member that answers has Commit.
	Widen
	// Publish replaces the copies in the system fabric by the active versions. The next deploy repeats it.
	Publish
)

// Steps returns the steps of a switch in order. mixed says that a location may run 0.4.0. Then Commit has no roles, so calls may be
// refused between Narrow and Widen. No location gets Commit before Announce or Narrow.
func Steps(mixed bool) []Step {
	if mixed {
		return []Step{Prepare, Narrow, Commit, Widen, Publish}
	}
	return []Step{Prepare, Announce, Commit, Publish}
}
