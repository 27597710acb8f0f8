package operation

// Machine specifies where an API operation runs when a location is a Raft group of several machines. The leader, called the owner, runs the
// fabrics, but can delegate a fabric to a follower. Only the machine that runs a fabric writes it; the others, including the owner, have read
// replicas.
type Machine uint8

// The machines on which an operation can run.
const (
	// OnOwner runs on the owner. It is the default for operations that do not access a fabric's contents (Spec.Data is false).
	OnOwner Machine = iota
	// OnOwnerRecalling runs on the owner and may take a fabric back from the machine to which it was delegated. Moving a fabric
	// must therefore not wait for such an operation.
	OnOwnerRecalling
	// OnFabricMachine runs on the machine that runs the fabric. It is the default if Spec.Data is true.
	OnFabricMachine
	// OnAnyMachine is for stateless reads of one collection, which a read replica can usually answer.
	OnAnyMachine
	// OnAnyMachineIfShort is for queries. A machine may try one on a read replica, and forwards it to the fabric's machine if that fails.
	OnAnyMachineIfShort
)
